# Verifying a backup again must not hide that a wrong clock dated it.
setup prod-1
back-up-with-wrong-clock prod-1 days=2
reinstall prod-1
days-pass prod-1 days=1
follow-hint prod-1 number=0
follow-hint prod-1 number=0
verify prod-1 age=0
days-pass prod-1 days=1
