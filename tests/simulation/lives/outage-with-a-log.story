# The log has more than the last backup, also right after a restore.
setup prod-1 log=1
days-pass prod-1 days=1
recover-as-advised prod-1 what=etcd-crashes minutes=5
recover-as-advised prod-1 what=etcd-crashes minutes=5
recover-as-advised prod-1 what=wipe minutes=1500
