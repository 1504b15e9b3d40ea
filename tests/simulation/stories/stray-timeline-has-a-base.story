# A slower capture's timeline was recorded because a backup fell into it, and later read as a restore.
setup prod-1,edge-1 hosts=3 slow=1 log=1 uids=0
days-pass edge-1 days=4
follow-hint prod-1 number=2
log-runs edge-1 minutes=2 turns=1
accept edge-1 age=0
wipe prod-1 turns=2
capture-runs-twice prod-1 turns=2
damage-log prod-1 file=signature how=lost age=1
request-restore prod-1 backup=0 mode=etcd allow=unsaved turns=2
days-pass prod-1 days=2
read-status edge-1
minutes-pass prod-1 minutes=20
lifecycle-rule-removes-log prod-1 hours=1
rollup-fails prod-1 effect=is-denied call=0
recover-elsewhere prod-1 newest=1
