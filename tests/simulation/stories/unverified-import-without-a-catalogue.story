# An import whose verification had failed lost its grace period along with the catalogue.
setup prod-1
backup-state-fails prod-1 state=Verify
import-file prod-1 hours_old=1000 file=snapshot
lose-catalogue prod-1
days-pass prod-1 days=1
