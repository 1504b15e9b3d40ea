# The roll-up failed on the file before its segments, but checked and marked only the segments.
setup prod-1 log=1
log-runs prod-1 minutes=10
busy-spell prod-1 size=small
log-runs prod-1 minutes=130
log-runs prod-1 minutes=2
damage-log prod-1 file=signature how=rots age=0
lose-table prod-1
recover-in-place prod-1
log-runs prod-1 minutes=130
