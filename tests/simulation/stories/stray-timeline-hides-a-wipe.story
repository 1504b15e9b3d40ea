# A slower capture's segment looked like a second restore before the first backup.
setup prod-1 log=1
days-pass prod-1 days=1
wipe prod-1
backup-state-fails prod-1 state=Verify turns=1
capture-runs-twice prod-1 turns=4
log-runs prod-1 minutes=130
damage-object prod-1 file=manifest how=truncated age=2 turns=6
