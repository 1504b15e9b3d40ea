# The status named one of them, but compared the other.
setup prod-1,edge-1 hosts=3 group=1
days-pass prod-1 days=1
back-up-with-wrong-clock prod-1 days=2
wipe prod-1 turns=4
back-up-with-wrong-clock prod-1 days=400
recover-elsewhere edge-1 newest=0 turns=0
days-pass prod-1 days=2 turns=2
restore prod-1 backup=0 mode=etcd
