# Only an earlier plan's emergency backup has the writes since a manual restore, at a lower revision than the source.
setup prod-1 keep=3
days-pass prod-1 days=1
grow prod-1 objects=30
days-pass prod-1 days=1
restore-manually prod-1 age=1
write prod-1
approve-late prod-1 meanwhile=etcd-crashes minutes=20 allow=healthy
approve-late prod-1 meanwhile=write minutes=20 allow=none
