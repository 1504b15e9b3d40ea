# A wipe after the last capture made an earlier restore read as a loss of data.
setup prod-1,shop-1 log=1
write prod-1 turns=2
restore-with-same-id prod-1 source=backup age=5
log-runs prod-1 minutes=2 turns=1
pause-log prod-1 how=off turns=1
damage-object prod-1 file=snapshot how=truncated age=0
reinstall prod-1 turns=1
days-pass prod-1 days=4
