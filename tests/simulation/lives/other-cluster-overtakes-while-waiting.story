# Its revision is higher than planned, so only its ids show the manual restore.
setup prod-1
days-pass prod-1 days=1
request-restore prod-1 backup=latest mode=etcd allow=healthy
restore-manually prod-1 age=0
grow prod-1 objects=100
minutes-pass prod-1 minutes=20
approve prod-1 number=0
