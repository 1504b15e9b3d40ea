# The proof withdrew only the newest backup of a history that a manual restore had undone.
setup prod-1,edge-1 keep=2 slow=1 log=1
days-pass edge-1 days=4 turns=4
back-up edge-1
restore-with-same-id edge-1 source=log age=2
log-runs prod-1 minutes=2 turns=1
read-status edge-1
invocations-stop edge-1 function=capture
write prod-1
log-runs edge-1 minutes=2
busy-spell prod-1 size=large
days-pass prod-1 days=4
follow-hint edge-1 number=2
call-fault prod-1 target=service effect=dies-before percent=43
backup-state-fails edge-1 state=Verify
invocations-stop prod-1 function=capture
restore-with-same-id edge-1 source=log age=5
minutes-pass edge-1 minutes=240
log-runs edge-1 minutes=2
invocations-stop edge-1 function=rollup
damage-object prod-1 file=snapshot how=truncated age=0
invocations-stop prod-1 function=capture turns=0
log-runs prod-1 minutes=130
write edge-1
back-up edge-1
busy-spell prod-1 size=large
restore-with-same-id prod-1 source=log age=0 turns=2
invocations-stop edge-1 function=capture
read-status prod-1 turns=2
busy-spell edge-1 size=small
compact edge-1
log-runs prod-1 minutes=10
invocations-resume edge-1
script-fails edge-1 script=etcd_ready host=3
busy-spell edge-1 size=small
compact edge-1
restore-with-same-id prod-1 source=log age=0
rollup-fails edge-1 effect=fails call=10
log-runs prod-1 minutes=2
busy-spell prod-1 size=large
follow-hint edge-1 number=1
follow-hint edge-1 number=3 turns=1
log-runs edge-1 minutes=70
