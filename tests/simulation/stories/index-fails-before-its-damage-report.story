# The second rebuild had no entry to write, so it wrote no report either, and the alarm never expired.
setup prod-1 keep=2
back-up prod-1
back-up-with-wrong-clock prod-1 days=400
damage-object prod-1 file=manifest how=rots age=0
lose-catalogue prod-1
call-fault prod-1 target=store effect=fails percent=11
rebuild-catalogue prod-1
