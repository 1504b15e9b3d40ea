# A later roll-up is signed, but does not vouch for it.
setup prod-1 log=1
back-up-after-write prod-1
write prod-1
log-runs prod-1 minutes=130
write prod-1
log-runs prod-1 minutes=130
write prod-1
log-runs prod-1 minutes=130
write prod-1
log-runs prod-1 minutes=130
damage-log prod-1 file=signature how=lost age=2
damage-log prod-1 file=signature how=lost age=2
