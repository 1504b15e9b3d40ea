# Two of three members are lost, and the third has writes that no backup has.
setup prod-1 hosts=3
days-pass prod-1 days=1
write prod-1
minutes-pass prod-1 minutes=20
etcd-crashes prod-1 hosts=2
restore prod-1 backup=unnamed mode=etcd
days-pass prod-1 days=2
