# The plan reported the damaged file, but its points were still offered.
setup prod-1,edge-1 keep=2 log=1
pause-log prod-1 how=paused
resume-log prod-1 turns=2
invocations-stop prod-1 function=rollup
restore-to-point prod-1 percent=50 turns=2
mass-deletion prod-1 what=secrets turns=2
backup-state-fails edge-1 state=Snapshot turns=6
capture-stalls edge-1 seconds=30
write prod-1
compact prod-1 turns=6
log-runs edge-1 minutes=70
backup-states-run-twice prod-1 turns=3
write prod-1 turns=1
wipe edge-1 turns=3
log-runs prod-1 minutes=130 turns=4
minutes-pass prod-1 minutes=240
damage-log prod-1 file=signature how=rots age=5
restore-to-point prod-1 percent=10 turns=6
