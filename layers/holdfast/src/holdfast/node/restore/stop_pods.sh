# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move manifests out of the static pod folder, and wait until their pods have stopped.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), limit_s, node_name (default: the hostname).
find_running etcd || give_up restore_runtime_silent "none of crictl, ctr and docker responds on this node"
output=$(mkdir -p "$aside" 2>&1 && chmod 700 "$aside" 2>&1) || stopped_by restore_tool_failed "creating $aside" "$output"
move_pods out
wait_for no_pod_runs ||
	give_up restore_pod_still_runs "some of $(pod_names) are still running $limit_s s after their manifests were moved to $aside"
result "{\"stopped\":[$(pod_names)]}"
