# A held backup stays while the others expire.
setup prod-1 keep=1
days-pass prod-1 days=1
hold prod-1 age=0
days-pass prod-1 days=3
