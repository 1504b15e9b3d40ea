# A lost file was reported as a lost backup.
setup prod-1 log=1
back-up prod-1
rollup-fails prod-1 effect=fails call=22
lose-table prod-1 turns=6
damage-log prod-1 file=rollup how=lost age=1
damage-log prod-1 file=segment how=lost age=0 turns=1
