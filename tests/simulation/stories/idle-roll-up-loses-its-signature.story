# The gap blamed the base, which only that roll-up reaches.
setup prod-1,edge-1 keep=2 log=1
busy-spell prod-1 size=large
restore prod-1 backup=latest mode=etcd
request-restore prod-1 backup=latest mode=etcd allow=unverified
log-runs edge-1 minutes=70
write prod-1 turns=1
log-runs edge-1 minutes=130
restore prod-1 backup=3 mode=etcd
capture-fails edge-1 target=node effect=keeps-failing call=2 size=large
minutes-pass edge-1 minutes=240
damage-log prod-1 file=signature how=lost age=0
