# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Stop etcd with the vendor's script. The script needs a timeout, because it waits forever for containers to stop.
# Variables: keep, stopped_dir, node_name, limit_s.
components=etcd
need_keep
if [ -e "$manifests/etcd-pod.yaml" ] || ! all_stopped; then
	if [ -e "$manifests/etcd-pod.yaml" ] && [ -e "$stopped_dir/etcd-pod.yaml" ]; then # avoid overwriting the old copy
		number=1
		while [ -e "$keep/etcd-pod.yaml.$number" ]; do number=$((number + 1)); done
		output=$(mv "$stopped_dir/etcd-pod.yaml" "$keep/etcd-pod.yaml.$number" 2>&1) ||
			stopped_by restore_tool_failed "moving $stopped_dir/etcd-pod.yaml" "$output"
	fi
	run_vendor disable-etcd.sh
fi
wait_for all_stopped || give_up restore_pod_still_runs "etcd is still running although disable-etcd.sh succeeded: $(running_containers)"
result '{"stopped":["etcd"]}'
