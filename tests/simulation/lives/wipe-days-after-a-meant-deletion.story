# The work since the deletion comes back, and the log is not trimmed meanwhile.
setup prod-1 log=1
grow prod-1 objects=60
days-pass prod-1 days=2
retire-workloads prod-1 percent=100
days-pass prod-1 days=4
recover-as-advised prod-1 what=wipe minutes=5
