# A timeline begins while the clock is ahead, and the one that follows it needs a correction too.
setup prod-1 keep=3 log=1
pause-log prod-1 how=paused
resume-log prod-1
capture-with-wrong-clock prod-1 hours=2
capture-with-wrong-clock prod-1 hours=2
