# The catalogue is lost while the plan waits. The backup after the restore must still verify the emergency backup.
setup prod-1
days-pass prod-1 days=1
write prod-1
request-restore prod-1 backup=latest mode=etcd allow=healthy
lose-catalogue prod-1
approve prod-1 number=0
