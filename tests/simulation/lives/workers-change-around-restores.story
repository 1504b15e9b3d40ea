# The second restore is approved late, and the power fails before any backup follows the third.
setup prod-1 keep=3
worker-is-replaced prod-1
days-pass prod-1 days=2
worker-is-replaced prod-1
minutes-pass prod-1 minutes=20
restore prod-1 backup=1 mode=etcd
worker-is-replaced prod-1
approve-late prod-1 meanwhile=worker-is-replaced minutes=20 allow=healthy
minutes-pass prod-1 minutes=20
worker-is-replaced prod-1
minutes-pass prod-1 minutes=20
backup-state-fails prod-1 state=Snapshot
restore prod-1 backup=1 mode=etcd
write prod-1
recover-as-advised prod-1 what=power-fails minutes=5
days-pass prod-1 days=4
