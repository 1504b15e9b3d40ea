# The size hardly changes.
setup prod-1 log=1
days-pass prod-1 days=1
mass-deletion prod-1 what=secrets
days-pass prod-1 days=1
recover-as-advised prod-1 what=etcd-crashes minutes=5
