# The same with continuous backup, and an etcd that cannot raise its revision.
setup prod-1 hosts=3 log=1 bumps=0
days-pass prod-1 days=1
lost-members-return prod-1 writes=0
days-pass prod-1 days=1
