# A roll-up has lost its signature, and only one of its segments is left. A merge refuses those revisions.
setup prod-1 keep=3 slow=1 log=1
stop-events-are-late prod-1 seconds=30 turns=3
wipe prod-1 turns=1
damage-log prod-1 file=signature how=rots age=2 turns=4
capture-fails prod-1 target=table effect=loses-its-response call=0 size=small
script-fails prod-1 script=bundle host=1
lifecycle-rule-removes-log prod-1 hours=24
capture-fails prod-1 target=store effect=loses-its-response call=3 size=small
recover-as-advised prod-1 what=etcd-crashes minutes=5
minutes-pass prod-1 minutes=240 turns=0
rollup-fails prod-1 effect=loses-its-response call=19
capture-fails prod-1 target=table effect=fails call=2 size=large
capture-fails prod-1 target=node effect=fails call=1 size=large
capture-fails prod-1 target=store effect=fails call=1 size=large turns=0
approve-late prod-1 meanwhile=etcd-crashes minutes=600 allow=none backup=unnamed
write prod-1
capture-fails prod-1 target=table effect=dies-before call=2 size=small
follow-hint prod-1 number=3
capture-fails prod-1 target=node effect=dies-before call=2 size=large
capture-runs-twice prod-1
capture-stalls prod-1 seconds=1
busy-spell prod-1 size=large turns=3
damage-log prod-1 file=signature how=lost age=0 turns=1
