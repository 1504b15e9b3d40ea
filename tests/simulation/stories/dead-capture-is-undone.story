# A capture dies before it records its segment, and a manual restore that etcd does not show undoes those writes.
setup prod-1,edge-1 hosts=3 keep=3 group=1 log=1
compact prod-1
log-runs prod-1 minutes=70
busy-spell prod-1 size=small
restore-with-same-id prod-1 source=log age=1
damage-object prod-1 file=snapshot how=rots age=5 turns=1
invocations-stop prod-1 function=rollup
capture-runs-twice prod-1 turns=6
capture-fails prod-1 target=table effect=fails call=2 size=small
restore-with-same-id prod-1 source=log age=0 turns=3
change-retention prod-1 keep=3
log-runs prod-1 minutes=10
