# Only a doubted backup has the writes since a manual restore. The plan must name it, although its revision is lower.
setup prod-1 keep=3
days-pass prod-1 days=1
grow prod-1 objects=30
days-pass prod-1 days=1
restore-manually prod-1 age=1
write prod-1
back-up-with-wrong-clock prod-1 days=5
wipe prod-1
request-restore prod-1 backup=latest mode=etcd allow=healthy
approve prod-1 number=0
