# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move manifests out of the static pod folder, and wait until their pods have stopped.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), limit_s, node_name (default: the hostname). If drain_s is set,
# containers that still run after that many seconds are killed.
kill_containers() { # errors are ignored: kubelet kills the containers too, when their grace period ends
	for client in crictl ctr docker; do
		if ! command -v $client >/dev/null || ! answers $client; then continue; fi
		for id in $(printf '%s\n' "$pods" | while read -r container path; do running_in $client "$container"; done); do
			case $client in
			crictl) crictl stop --timeout 0 "$id" ;;
			ctr) ctr -n k8s.io tasks kill --signal SIGKILL "$id" ;;
			docker) docker kill "$id" ;;
			esac
		done
	done >/dev/null 2>&1
}
pods_are_gone() { # kills on every call: until kubelet notices the move, it restarts the containers
	[ -z "${drain_s:-}" ] || kill_containers
	no_pod_runs
}
every_s=0.25
find_running etcd || give_up restore_runtime_silent "none of crictl, ctr and docker responds on this node"
output=$(mkdir -p "$aside" 2>&1 && chmod 700 "$aside" 2>&1) || stopped_by restore_tool_failed "creating $aside" "$output"
move_pods out
[ -z "${drain_s:-}" ] || sleep "$drain_s"
wait_for pods_are_gone ||
	give_up restore_pod_still_runs "some of $(pod_names) are still running $limit_s s after their manifests were moved to $aside"
result "{\"stopped\":[$(pod_names)]}"
