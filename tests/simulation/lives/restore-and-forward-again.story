# The second restore goes back to the emergency backup of the first.
setup prod-1 keep=3
days-pass prod-1 days=2
write prod-1
minutes-pass prod-1 minutes=20
restore prod-1 backup=1 mode=etcd
write prod-1
minutes-pass prod-1 minutes=20
backup-state-fails prod-1 state=Snapshot
restore prod-1 backup=1 mode=etcd
recover-as-advised prod-1 what=etcd-crashes minutes=5
days-pass prod-1 days=4
