# Two backups of the same second are in no order, so they show no fall of the revision.
setup prod-1
call-fault prod-1 target=service effect=dies-after percent=37
days-pass prod-1 days=1
back-up prod-1 turns=1
write prod-1
back-up prod-1
