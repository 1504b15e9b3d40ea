# The new stack's audit trail begins after the missed backup, which does not make the cluster fresh.
setup prod-1
days-pass prod-1 days=1
schedule-event prod-1 arrives=never
minutes-pass prod-1 minutes=860
recover-elsewhere prod-1 newest=1
apply-again prod-1
minutes-pass prod-1 minutes=240
