# A restore that had lost its base was judged by the first backup of the next timeline, and read as a loss of data.
setup prod-1 log=1
compact prod-1
restore-with-same-id prod-1 source=backup age=0
minutes-pass prod-1 minutes=20
reinstall prod-1
log-runs prod-1 minutes=2
damage-object prod-1 file=snapshot how=lost age=1
