# The timeline took it for an anchor of the segments before it, and the merge did not.
setup prod-1 slow=1 log=1
invocations-stop prod-1 function=rollup
days-pass prod-1 days=1
rollup-fails prod-1 effect=is-denied call=11
recover-elsewhere prod-1 newest=0
