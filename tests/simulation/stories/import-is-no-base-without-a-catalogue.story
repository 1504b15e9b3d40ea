# Only the catalogue said that the backup was imported, so it became a base of another history.
setup prod-1 keep=4 log=1
log-runs prod-1 minutes=10
change-schedule prod-1 schedule=paused
busy-spell prod-1 size=large
days-pass prod-1 days=2
restore-with-same-id prod-1 source=backup age=0
busy-spell prod-1 size=small
import-file prod-1 hours_old=30 file=db
lose-catalogue prod-1
