# A backup from before an accepted loss was dated after it, so `latest` went back to the old data for good.
setup prod-1
days-pass prod-1 days=1
back-up-with-wrong-clock prod-1 days=2
reinstall prod-1
days-pass prod-1 days=1
accept prod-1 age=1
days-pass prod-1 days=2
