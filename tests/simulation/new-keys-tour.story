# The machine is reinstalled, and the cluster's keys are lost. The workers join again, and later restores keep them in.
setup prod-1 keys=1
reinstalled-with-a-snapshot prod-1 imports=alone,new
days-pass prod-1 days=1
recover-as-advised prod-1 what=wipe minutes=5
reinstall prod-1
restore prod-1 backup=unnamed mode=etcd
