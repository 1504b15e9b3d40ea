# The repeated command found nothing to change, so the audit trail still ended with the removal.
setup prod-1
remove-cluster prod-1
call-fault prod-1 target=service effect=dies-after percent=0
apply-again prod-1
lose-table prod-1
minutes-pass prod-1 minutes=1
