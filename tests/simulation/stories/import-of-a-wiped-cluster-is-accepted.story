# The import of a wiped cluster became `latest` through an acceptance without confirmation.
setup prod-1
days-pass prod-1 days=1
wipe prod-1
import-file prod-1 hours_old=1000 file=snapshot
accept prod-1 age=0
