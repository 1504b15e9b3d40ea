# Retention removed its only file without noting that, so it looked lost.
setup prod-1 log=1
change-key prod-1 name=new turns=2
pause-log prod-1 how=paused turns=1
days-pass prod-1 days=1 turns=4
damage-log prod-1 file=segment how=rots age=5
days-pass prod-1 days=1 turns=2
restore-to-point prod-1 percent=100 turns=6
resume-log prod-1
days-pass prod-1 days=1
