# The next backup must not displace the one that the restore needs.
setup prod-1
days-pass prod-1 days=1
request-restore prod-1 backup=latest mode=etcd allow=healthy
minutes-pass prod-1 minutes=1000
approve prod-1 number=0
