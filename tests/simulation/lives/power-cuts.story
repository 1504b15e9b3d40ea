# The logs bring back the last write, both of a new cluster and of a restored one.
setup prod-1 hosts=3
back-up prod-1
recover-as-advised prod-1 what=power-fails minutes=5
write prod-1
back-up prod-1
recover-as-advised prod-1 what=power-fails minutes=1500
write prod-1
back-up prod-1
recover-as-advised prod-1 what=etcd-stops minutes=5
days-pass prod-1 days=4
