# First a member is replaced, and then a lost quorum recovers.
setup prod-1 hosts=3
days-pass prod-1 days=1
request-restore prod-1 backup=latest mode=etcd allow=healthy
replace-member prod-1 host=3
approve prod-1 number=0
etcd-crashes prod-1 hosts=2
request-restore prod-1 backup=latest mode=etcd allow=none
repair prod-1
minutes-pass prod-1 minutes=20
approve prod-1 number=0
