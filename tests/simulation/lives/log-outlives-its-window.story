# The window starts between two backups, so its oldest points need files from before it.
setup prod-1 log=1
days-pass prod-1 days=1
write prod-1
days-pass prod-1 days=1
write prod-1
days-pass prod-1 days=1
minutes-pass prod-1 minutes=240
back-up-after-write prod-1
days-pass prod-1 days=1
back-up-after-write prod-1
days-pass prod-1 days=2
