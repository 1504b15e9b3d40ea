# The check for SQLite failed on the manifest, so the backups could not be resumed.
setup prod-1 log=1
log-runs prod-1 minutes=10
pause-log prod-1 how=off
change-schedule prod-1 schedule=paused
damage-object prod-1 file=manifest how=rots age=0
