# Every event of continuous backup, and every reason for a gap.
setup prod-1 keep=3 log=1

back-up-after-write prod-1
busy-spell prod-1 size=large
log-runs prod-1 minutes=10
capture-fails prod-1 target=table effect=is-denied call=0 size=small
capture-stalls prod-1 seconds=30
capture-runs-twice prod-1
change-key prod-1 name=new
log-runs prod-1 minutes=70
rollup-fails prod-1 effect=fails call=0
back-up-after-write prod-1
log-runs prod-1 minutes=130
restore-to-point prod-1 percent=100
log-runs prod-1 minutes=10
back-up-after-write prod-1
log-runs prod-1 minutes=10

# Breaks
invocations-stop prod-1 function=capture
busy-spell prod-1 size=small
log-runs prod-1 minutes=10
compact prod-1
invocations-resume prod-1
log-runs prod-1 minutes=10
back-up-after-write prod-1
log-runs prod-1 minutes=10
pause-log prod-1 how=paused
busy-spell prod-1 size=small
log-runs prod-1 minutes=10
compact prod-1
resume-log prod-1
log-runs prod-1 minutes=10
back-up-after-write prod-1
log-runs prod-1 minutes=10
restore-with-same-id prod-1 source=backup age=1
log-runs prod-1 minutes=10

# Damage
back-up-after-write prod-1
busy-spell prod-1 size=small
log-runs prod-1 minutes=70
busy-spell prod-1 size=small
log-runs prod-1 minutes=70
busy-spell prod-1 size=small
log-runs prod-1 minutes=70
busy-spell prod-1 size=small
log-runs prod-1 minutes=70
damage-log prod-1 file=signature how=lost age=0
log-runs prod-1 minutes=2
damage-log prod-1 file=rollup how=rots age=1
back-up-after-write prod-1
log-runs prod-1 minutes=70
damage-log prod-1 file=rollup how=lost age=3
log-runs prod-1 minutes=2
damage-object prod-1 file=snapshot how=lost age=1
damage-object prod-1 file=snapshot how=lost age=5
minutes-pass prod-1 minutes=20
verify prod-1 age=1
verify prod-1 age=5
lifecycle-rule-removes-log prod-1 hours=1
