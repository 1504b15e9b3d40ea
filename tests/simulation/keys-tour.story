# The machine is reinstalled, and the operator finds the cluster's keys after the first import.
setup prod-1 keys=1
reinstalled-with-a-snapshot prod-1 imports=alone,keys
snapshots-are-archived prod-1 imports=new,keys
