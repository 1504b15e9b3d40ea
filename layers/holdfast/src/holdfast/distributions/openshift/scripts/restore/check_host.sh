# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Check that this host is ready for a restore: root access, etcd run by kubelet, a responding runtime, the vendor's
# scripts, no workload that they would wait for, and no stray files in the data directory, which would make
# cluster-restore.sh fail after etcd has stopped. Read-only.
# Variables: data_dir (empty unless cluster-restore.sh will run on this host), scripts (names), components
# (those that the scripts stop).
workload_with() { # NAME: print NAMESPACE/POD of a container with that name outside the control plane's namespaces
	listed=$(output_of crictl ps --label "io.kubernetes.container.name=$1" -o json) || { echo "$listed" && return 1; }
	printf '%s\n' "$listed" | tr , '\n' | tr '{' '\n' | awk -F '"' -v own="^openshift-(etcd|kube-(apiserver|controller-manager|scheduler))$" '
		$2 == "io.kubernetes.pod.name" { pod = $4 }
		$2 == "io.kubernetes.pod.namespace" && $4 !~ own { print $4 "/" pod; exit }'
}
[ "$(id -u)" = 0 ] || give_up node_not_root "commands do not run as root"
refuse_pacemaker
output=$(output_of crictl ps -q) || stopped_by restore_runtime_silent "crictl ps" "$output"
for each in $scripts; do
	[ -x "$vendor_bin/$each" ] || give_up openshift_script_missing "$vendor_bin/$each does not exist"
done
# The vendor's scripts wait without a timeout for every container with one of their names, whatever its namespace.
for each in $components; do
	for name in $(containers_of "$each"); do
		pod=$(workload_with "$name") || stopped_by restore_runtime_silent "crictl ps" "$pod"
		[ -z "$pod" ] || give_up openshift_workload_in_the_way "the pod $pod has a container named $name"
	done
done
strays=""
[ -z "$data_dir" ] || strays=$(stray_files | tr '\n' ' ')
[ -z "$strays" ] || give_up openshift_data_stray "$data_dir has stray files: $strays"
result "{\"containers\":$(printf '%s\n' "$output" | grep -c .)}"
