# The new writes cannot be saved, and no one has accepted their loss.
setup prod-1
days-pass prod-1 days=1
request-restore prod-1 backup=latest mode=etcd allow=healthy
write prod-1
minutes-pass prod-1 minutes=20
outage prod-1 what=snapshot
approve prod-1 number=0
outages-end prod-1
