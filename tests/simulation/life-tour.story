# Every event of an ordinary life, and then the emergencies.
setup prod-1 hosts=3 keep=2
retain-by prod-1 rule=daily keep=2 at_least=1
events-pile-up prod-1 resource=events
days-pass prod-1 days=2
events-expire prod-1
days-pass prod-1 days=1
upgrade prod-1
replace-member prod-1 host=3
days-pass prod-1 days=1
grow prod-1 objects=60
days-pass prod-1 days=1
retire-workloads prod-1 percent=100
days-pass prod-1 days=1
accept-meant-fall prod-1
shrink-nightly prod-1 nights=2
recover-as-advised prod-1 what=wipe minutes=5
recover-as-advised prod-1 what=etcd-crashes minutes=5
write prod-1
recover-as-advised prod-1 what=etcd-stops minutes=5
power-fails prod-1
repair prod-1
recover-as-advised prod-1 what=kubelet-fails minutes=5
kubelet-fails prod-1 hosts=1
repair prod-1
etcd-stops prod-1
repair prod-1
approve-late prod-1 meanwhile=write minutes=20 allow=healthy
resume-late prod-1 script=start_api meanwhile=write
worker-is-replaced prod-1
back-up prod-1
approve-late prod-1 meanwhile=worker-is-replaced minutes=20 allow=healthy
