# Each loss holds `latest` back for its own day.
setup prod-1
days-pass prod-1 days=4
grow prod-1 objects=100
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
back-up prod-1
minutes-pass prod-1 minutes=20
days-pass prod-1 days=1
back-up prod-1
mass-deletion prod-1 what=most
back-up prod-1
minutes-pass prod-1 minutes=1380
back-up prod-1
minutes-pass prod-1 minutes=90
back-up prod-1
recover-as-advised prod-1 what=etcd-crashes minutes=5
