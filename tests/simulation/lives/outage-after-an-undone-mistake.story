# The backup after the restore fails, so the newest ones hold the mistake.
setup prod-1 keep=3 log=1
grow prod-1 objects=10
back-up prod-1
minutes-pass prod-1 minutes=20
retire-workloads prod-1 percent=100
back-up prod-1
minutes-pass prod-1 minutes=20
backup-state-fails prod-1 state=Snapshot
invocations-stop prod-1 function=capture
restore prod-1 backup=1 mode=etcd
recover-as-advised prod-1 what=etcd-crashes minutes=5
