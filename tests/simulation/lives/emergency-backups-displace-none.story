# Of the manual backups, two stay besides the emergency backup.
setup prod-1 keep=2
back-up prod-1
write prod-1
back-up prod-1
restore prod-1 backup=latest mode=etcd
write prod-1
request-restore prod-1 backup=latest mode=etcd allow=healthy
abort prod-1 number=0
back-up prod-1
