# etcd is down each time, so only the history shows the other restore.
setup prod-1
days-pass prod-1 days=1
etcd-crashes prod-1 hosts=3
request-restore prod-1 backup=latest mode=etcd allow=none
restore prod-1 backup=latest mode=etcd
etcd-crashes prod-1 hosts=3
approve prod-1 number=0
