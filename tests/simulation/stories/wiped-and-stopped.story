# A stopped member is behind the named backup, but has writes from after a wipe.
setup prod-1
days-pass prod-1 days=1
wipe prod-1
write prod-1
etcd-stops prod-1
approve-late prod-1 meanwhile=write minutes=20 allow=healthy
