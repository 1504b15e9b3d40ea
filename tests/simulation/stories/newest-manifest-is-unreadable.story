# A restore that named no backup failed on the newest backup's unreadable manifest, although an older one was sound.
setup prod-1
shrink-nightly prod-1 nights=1
damage-object prod-1 file=manifest how=truncated age=0
etcd-crashes prod-1 hosts=3
