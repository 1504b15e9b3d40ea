# Leases and a little less than half go unnoticed, but not a little more.
setup prod-1
events-pile-up prod-1 resource=leases
grow prod-1 objects=36
days-pass prod-1 days=2
events-expire prod-1
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
days-pass prod-1 days=1
grow prod-1 objects=42
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
days-pass prod-1 days=1
