# Another pod takes the lock after the last backup, and then the data is gone.
setup prod-1 keep=3
worker-is-replaced prod-1
days-pass prod-1 days=1
worker-is-replaced prod-1
recover-as-advised prod-1 what=wipe minutes=5
days-pass prod-1 days=1
