# An accepted backup is the baseline of those after it, even if a wrong clock dated it in the future.
setup prod-1
grow prod-1 objects=100
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
back-up-with-wrong-clock prod-1 days=400
accept-meant-fall prod-1
days-pass prod-1 days=2
