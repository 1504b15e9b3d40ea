# A pause was called a restore, which had begun a timeline that had since expired.
setup prod-1,edge-1 hosts=3 keep=3 log=1 uids=0
call-fault prod-1 target=store effect=is-denied percent=46
change-key prod-1 name=reused
log-runs prod-1 minutes=10
log-runs edge-1 minutes=2 turns=1
log-runs edge-1 minutes=70
log-runs edge-1 minutes=130
change-retention prod-1 keep=1
invocations-stop edge-1 function=rollup
days-pass prod-1 days=1
log-runs edge-1 minutes=70
request-restore prod-1 backup=latest mode=full allow=healthy
log-runs edge-1 minutes=70 turns=1
invocations-stop edge-1 function=rollup turns=2
pause-log edge-1 how=paused
approve prod-1 number=0
resume-log edge-1 turns=3
verify edge-1 age=0
change-key prod-1 name=reused turns=2
days-pass prod-1 days=1 turns=1
busy-spell prod-1 size=small turns=2
drill edge-1 result=passed age=0
rebuild-catalogue edge-1 turns=2
change-retention edge-1 keep=2
pause-log prod-1 how=paused
drill edge-1 result=failed age=2
request-restore prod-1 backup=latest mode=etcd allow=unverified
invocations-resume edge-1
invocations-stop prod-1 function=rollup
days-pass prod-1 days=4
resume-log prod-1
log-runs edge-1 minutes=2
