# The restore was dated from its resume, so the backups in between counted as undone.
setup prod-1 keep=3
days-pass prod-1 days=1
script-fails prod-1 script=start_api host=1
restore prod-1 backup=latest mode=etcd
wipe prod-1
days-pass prod-1 days=1
accept prod-1 age=0
back-up-with-wrong-clock prod-1 days=400
days-pass prod-1 days=1
resume prod-1 number=0
