# A wipe ends the day for which a fall holds `latest` back.
setup prod-1
grow prod-1 objects=60
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
back-up prod-1
write prod-1
back-up prod-1
wipe prod-1
minutes-pass prod-1 minutes=20
back-up prod-1
minutes-pass prod-1 minutes=20
recover-as-advised prod-1 what=wipe minutes=5
