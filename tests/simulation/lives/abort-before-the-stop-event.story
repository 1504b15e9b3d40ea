# The stop event is late, so the running phase has to notice the abort itself.
setup prod-1
days-pass prod-1 days=1
stop-events-are-late prod-1 seconds=120
request-restore prod-1 backup=latest mode=etcd allow=healthy
approve prod-1 number=0 turns=1
abort-running prod-1
