# An acceptance covers only falls of about its size.
setup prod-1
days-pass prod-1 days=1
shrink-nightly prod-1 nights=2
days-pass prod-1 days=2
shrink-nightly prod-1 nights=1
grow prod-1 objects=200
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
days-pass prod-1 days=1
accept-meant-fall prod-1
mass-deletion prod-1 what=most
days-pass prod-1 days=1
