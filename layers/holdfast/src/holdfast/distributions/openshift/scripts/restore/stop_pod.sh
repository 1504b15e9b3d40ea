# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move manifests out of the static pod folder, and wait until crictl no longer shows their containers.
# Variables: components (any of etcd, kube-apiserver, kube-controller-manager, kube-scheduler), aside, node_name,
# limit_s.
crictl ps -q >/dev/null 2>&1 || give_up restore_runtime_silent "crictl is not responding on this host"
output=$(mkdir -p "$aside" 2>&1 && chmod 700 "$aside" 2>&1) || stopped_by restore_tool_failed "creating $aside" "$output"
for each in $components; do
	# A pod without a manifest in either place counts as stopped once its containers are gone.
	[ ! -e "$manifests/$each-pod.yaml" ] || put "$manifests/$each-pod.yaml" "$aside/$each-pod.yaml"
done
wait_for all_stopped || give_up restore_pod_still_runs "$components still running $limit_s s after the manifests were moved to $aside: $(running_containers)"
result "{\"stopped\":[$(as_strings "$components")]}"
