# The backups before a rewind and before a fall stay for 30 days, although the cluster recovers.
setup prod-1 keep=3
days-pass prod-1 days=3
restore-manually prod-1 age=2
back-up prod-1
days-pass prod-1 days=4
mass-deletion prod-1 what=most
days-pass prod-1 days=1
refill prod-1 percent=100
days-pass prod-1 days=32
