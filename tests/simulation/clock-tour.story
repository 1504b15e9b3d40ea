# A capture runs under a clock that is ahead, and the clock is then corrected.
setup prod-1 log=1
back-up prod-1
log-runs prod-1 minutes=10
capture-with-wrong-clock prod-1 hours=2
log-runs prod-1 minutes=10
back-up-after-write prod-1
log-runs prod-1 minutes=130
