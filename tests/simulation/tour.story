# Every event and fault, once or more.
setup prod-1,edge-1,shop-1 keep=2

# Backups, and their evidence
schedule-event prod-1 arrives=late
schedule-event edge-1 arrives=never
schedule-event shop-1 arrives=twice
days-pass prod-1 days=2
write prod-1
backup-states-run-twice prod-1
back-up prod-1
hold prod-1 age=0
verify prod-1 age=0
drill prod-1 result=passed age=0
adopt edge-1 hours_old=5
import-file edge-1 hours_old=1000 file=snapshot
back-up-with-wrong-clock prod-1 days=2
node-clock-drifts prod-1 seconds=90
apply-retention prod-1
rebuild-catalogue prod-1
change-retention prod-1 keep=3
change-schedule prod-1 schedule=paused
join-group prod-1 schedule=none
toggle-list-permission shop-1 resource=carts
backup-state-fails prod-1 state=Verify
back-up prod-1
backup-state-fails prod-1 state=Snapshot
back-up prod-1
backup-state-fails prod-1 state=Retain
back-up prod-1
audit prod-1

# Faults in calls and scripts
call-fault prod-1 target=store effect=fails percent=0
call-fault prod-1 target=table effect=fails percent=0
call-fault prod-1 target=node effect=fails percent=0
call-fault prod-1 target=service effect=fails percent=0
call-fault prod-1 target=store effect=is-denied percent=0
call-fault prod-1 target=table effect=is-denied percent=0
call-fault prod-1 target=node effect=is-denied percent=0
call-fault prod-1 target=service effect=is-denied percent=0
call-fault prod-1 target=store effect=loses-its-response percent=0
call-fault prod-1 target=table effect=loses-its-response percent=0
call-fault prod-1 target=node effect=loses-its-response percent=0
call-fault prod-1 target=service effect=loses-its-response percent=0
call-fault prod-1 target=store effect=dies-before percent=0
call-fault prod-1 target=table effect=dies-before percent=0
call-fault prod-1 target=node effect=dies-before percent=0
call-fault prod-1 target=service effect=dies-before percent=0
call-fault prod-1 target=store effect=dies-after percent=0
call-fault prod-1 target=table effect=dies-after percent=0
call-fault prod-1 target=node effect=dies-after percent=0
call-fault prod-1 target=service effect=dies-after percent=0
call-fault prod-1 target=store effect=keeps-failing percent=0
call-fault prod-1 target=table effect=keeps-failing percent=0
call-fault prod-1 target=node effect=keeps-failing percent=0
call-fault prod-1 target=service effect=keeps-failing percent=0
back-up prod-1
back-up prod-1
back-up prod-1
back-up prod-1
back-up prod-1
back-up prod-1
days-pass prod-1 days=1
back-up prod-1
back-up prod-1
back-up prod-1
outage prod-1 what=store
read-status prod-1
outages-end prod-1
days-pass prod-1 days=2
outage prod-1 what=table
outages-end prod-1
script-fails prod-1 script=snapshot host=1
back-up prod-1
script-fails prod-1 script=bundle host=1
back-up prod-1
back-up prod-1

# Restores
plan-restore prod-1 backup=latest
request-restore prod-1 backup=latest mode=etcd allow=none
follow-hint prod-1 number=0
abort prod-1 number=0
stop-events-are-late prod-1 seconds=30
request-restore prod-1 backup=latest mode=etcd allow=healthy
approve prod-1 number=0 turns=1
abort-running prod-1
restore prod-1 backup=latest mode=etcd turns=1
stop-in-console prod-1
read-restore-status prod-1
resume prod-1 number=0
script-fails prod-1 script=fetch host=1
restore prod-1 backup=latest mode=etcd
script-fails prod-1 script=stop_pods host=1
restore prod-1 backup=latest mode=etcd
script-fails prod-1 script=swap host=1
script-fails prod-1 script=etcd_ready host=1
script-fails prod-1 script=start_api host=1
restore prod-1 backup=latest mode=full
resume prod-1 number=0
resume prod-1 number=0
resume prod-1 number=0

# Losses
rotate-encryption-key prod-1 old=kept
etcd-crashes prod-1 hosts=3
request-restore prod-1 backup=latest mode=etcd allow=none
lose-prepared-files prod-1
abort prod-1 number=0
restore prod-1 backup=latest mode=etcd
etcd-crashes prod-1 hosts=3
repair prod-1
mass-deletion prod-1 what=most
back-up prod-1
accept prod-1 age=0
refill prod-1 percent=100
wipe prod-1
reinstall prod-1
restore-manually prod-1 age=1
damage-object prod-1 file=snapshot how=truncated age=0
lose-bundles prod-1 age=1
lose-catalogue prod-1
minutes-pass prod-1 minutes=20
lose-table prod-1
recover-in-place prod-1
apply-again prod-1
remove-cluster edge-1
recover-elsewhere prod-1 newest=1
