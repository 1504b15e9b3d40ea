# The only backup from before a loss was dated after it, so the backups of the emptied cluster counted as good.
setup prod-1 keep=3
back-up-with-wrong-clock prod-1 days=2
mass-deletion prod-1 what=most
days-pass prod-1 days=2
days-pass prod-1 days=1
