# The emergency backup stays for 30 days, and then expires.
setup prod-1
days-pass prod-1 days=1
write prod-1
minutes-pass prod-1 minutes=20
restore prod-1 backup=latest mode=etcd
back-up prod-1
back-up prod-1
days-pass prod-1 days=34
