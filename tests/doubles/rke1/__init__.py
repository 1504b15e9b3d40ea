"""RKE1 nodes as test machines.

Each has a real etcd whose paths differ from the host's, the API server stand-in from
`holdfast_emulator.machines.apiserver`, and either a real Docker or doubles of its daemon and client.

The containers' arguments, mounts, variables and restart policies follow the source of rancher/rke 1.6 (cluster/plan.go,
services/etcd.go), and the state file and its Secret follow cluster/state.go. rke.py lists the sources for the `rke`
program. The same tests run on the Docker doubles and on a real Docker. Pods and RKE1's short-lived containers are not
simulated.
"""
