# Nothing expires at once after a pause, and an unverified backup waits for its days.
setup prod-1
retain-by prod-1 rule=days keep=2 at_least=2
backup-state-fails prod-1 state=Verify
days-pass prod-1 days=5
hold prod-1 age=1
change-schedule prod-1 schedule=paused
days-pass prod-1 days=4
apply-retention prod-1
change-schedule prod-1 schedule=own
days-pass prod-1 days=4
