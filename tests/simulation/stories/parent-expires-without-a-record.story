# The gap before a timeline's first backup vanished with the timeline before it.
setup prod-1,shop-1 bumps=0 slow=1 log=1
schedule-event shop-1 arrives=late
schedule-event shop-1 arrives=never turns=4
back-up prod-1
invocations-stop prod-1 function=rollup
request-restore prod-1 backup=1 mode=etcd allow=unverified turns=0
log-runs prod-1 minutes=2 turns=1
restore-with-same-id prod-1 source=log age=0 turns=6
days-pass shop-1 days=2
read-status shop-1
change-key prod-1 name=reused turns=1
log-runs prod-1 minutes=130 turns=3
