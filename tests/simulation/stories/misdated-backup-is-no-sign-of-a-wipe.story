# A backup that a wrong clock had dated after a restore made that restore read as a loss of data.
setup prod-1 log=1
restore-to-point prod-1 percent=100
lose-bundles prod-1 age=0
restore-to-point prod-1 percent=100
change-key prod-1 name=reused
write prod-1 turns=3
reinstall prod-1
busy-spell prod-1 size=small
reinstall prod-1
refill prod-1 percent=100 turns=6
wipe prod-1
busy-spell prod-1 size=small
days-pass prod-1 days=2
log-runs prod-1 minutes=2 turns=2
refill prod-1 percent=60 turns=2
restore-to-point prod-1 percent=100
change-key prod-1 name=reused
damage-object prod-1 file=snapshot how=lost age=0 turns=3
log-runs prod-1 minutes=10
days-pass prod-1 days=4
back-up-with-wrong-clock prod-1 days=400
restore-to-point prod-1 percent=100
restore prod-1 backup=latest mode=etcd
change-key prod-1 name=new
restore-to-point prod-1 percent=100
