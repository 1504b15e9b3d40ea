# A backup from the future is no sign that the stopped cluster has run again.
setup prod-1
back-up-with-wrong-clock prod-1 days=2
resume-late prod-1 script=swap meanwhile=write
