# The last capture fell into the second of the backup, but before it. The advice must not prefer the log.
setup prod-1 log=1
capture-fails prod-1 target=store effect=dies-after call=3 size=small
change-key prod-1 name=new
call-fault prod-1 target=table effect=dies-before percent=80
grow prod-1 objects=100
capture-stalls prod-1 seconds=30
log-runs prod-1 minutes=2
invocations-stop prod-1 function=capture turns=0
recover-as-advised prod-1 what=etcd-crashes minutes=5
