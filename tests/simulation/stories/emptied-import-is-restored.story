# Restoring an imported file of the emptied cluster made it the baseline, and the last good backup expired.
setup prod-1
days-pass prod-1 days=1
mass-deletion prod-1 what=most
import-file prod-1 hours_old=0 file=snapshot
restore prod-1 backup=0 mode=etcd
days-pass prod-1 days=1
