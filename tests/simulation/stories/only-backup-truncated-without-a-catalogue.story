# The alarm needed an older backup that was intact.
setup prod-1
back-up prod-1
change-schedule prod-1 schedule=paused
lose-catalogue prod-1
damage-object prod-1 file=snapshot how=truncated age=0
minutes-pass prod-1 minutes=1
