# shellcheck shell=sh
# For restore/update_nodes.sh, if the plan has no cloud_nodes.
with_cloud_taint() { # JSON
	taint='{"key":"node.cloudprovider.kubernetes.io/uninitialized","value":"true","effect":"NoSchedule"}'
	printf '%s\n' "$1" | sed "s|\"taints\":\\[|&$taint,|; s|},]|}]|"
}
