# Its writes have to be saved again, although there are no new ones.
setup prod-1
days-pass prod-1 days=1
write prod-1
minutes-pass prod-1 minutes=20
request-restore prod-1 backup=latest mode=etcd allow=healthy
damage-object prod-1 file=snapshot how=lost age=0
minutes-pass prod-1 minutes=1
approve prod-1 number=0
