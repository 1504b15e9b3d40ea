# The proof found that its base contradicts the log, but left it as the base of its own revision.
setup prod-1 log=1
log-runs prod-1 minutes=2
restore-with-same-id prod-1 source=log age=0
log-runs prod-1 minutes=2
log-runs prod-1 minutes=2
invocations-stop prod-1 function=capture
back-up-after-write prod-1
restore-with-same-id prod-1 source=log age=0
write prod-1
invocations-resume prod-1
days-pass prod-1 days=1
