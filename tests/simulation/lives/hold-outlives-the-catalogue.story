setup prod-1 keep=1
back-up prod-1
hold prod-1 age=0
lose-catalogue prod-1
days-pass prod-1 days=2
rebuild-catalogue prod-1
days-pass prod-1 days=4
