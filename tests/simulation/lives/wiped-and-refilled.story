# Only the UID shows the loss.
setup prod-1
days-pass prod-1 days=2
wipe prod-1
refill prod-1 percent=100
days-pass prod-1 days=3
accept prod-1 age=0
days-pass prod-1 days=2
recover-as-advised prod-1 what=wipe minutes=1500
