# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move manifests out of the static pod folder, and wait until their pods have stopped.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), limit_s, node_name (default: the hostname). If drain_s is set,
# containers that still run after that many seconds are killed. patience_s is how long kubelet has to stop the pods; the
# default covers its scan of the manifests (20 s) and a pod's grace period (30 s). With needs_kubelet, a
# stopped kubelet fails the step, because nothing could start the pods again.
kill_containers() { # errors are ignored, because the caller checks the result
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
# A kubelet that has not reached an API server since it started, as after a power failure, stops no pod ("sources aren't
# ready"). After a restart it no longer knows the pods, so their sandboxes can stay, and their CrashLoopBackOff is over.
# A kubelet that is not running is left alone.
make_kubelet_forget() {
	[ -z "$is_forgotten" ] && [ "$(uptime_s)" -ge "$forget_at_s" ] && systemctl is-active --quiet kubelet || return 0
	say "restarting kubelet, which stops no pod until it has reached an API server"
	kill_containers # a starting kubelet waits three seconds for each container that vanishes under it
	if systemctl restart kubelet </dev/null >&2; then is_forgotten=1; else forget_at_s=$(($(uptime_s) + 10)); fi
}
pods_are_gone() { # kills on every call: until kubelet notices the move, it restarts the containers
	make_kubelet_forget
	[ -z "${drain_s:-}$is_forgotten" ] || kill_containers
	if [ -n "$is_forgotten" ] || is_kubelet_stopped; then no_pod_runs; else no_pod_runs sandbox; fi
}
is_kubelet_stopped() { # it removes no sandbox then, and will not know the pods once it is started
	[ "$(uptime_s)" -ge "$forget_at_s" ] || return 1 # it may only be restarting
	! grep -qslx kubelet /proc/[0-9]*/comm && [ "$(systemctl is-active kubelet 2>/dev/null)" = inactive ]
}
every_s=0.25 is_forgotten=""
kubelet_runs() { # it may be restarting, which systemd delays by ten seconds
	for pause_s in 1 1 2 4 4 0; do
		! grep -qslx kubelet /proc/[0-9]*/comm || return 0
		sleep $pause_s
	done
	return 1
}
[ -z "${needs_kubelet:-}" ] || kubelet_runs ||
	give_up kubelet_not_active "kubelet is not running, so it could not start the pods again"
find_running etcd || give_up restore_runtime_silent "none of crictl, ctr and docker responds on this node"
# Stopping the API server creates $aside before etcd is stopped. A rollback from another copy of the journal removes it.
if [ ! -d "$aside" ] && [ "$(pod_names)" = '"etcd"' ]; then
	etcd_manifest=${pods#etcd }
	if [ -f "${etcd_manifest%/*}/kube-apiserver.yaml" ] && find_running kube-apiserver && [ -n "$found" ]; then
		give_up restore_file_changed "the API server's manifest is back, so this run has been rolled back on this node"
	fi
fi
output=$(mkdir -p "$aside" 2>&1 && chmod 700 "$aside" 2>&1) || stopped_by restore_tool_failed "creating $aside" "$output"
move_pods out
forget_at_s=$(($(uptime_s) + ${patience_s:-55}))
[ -z "${drain_s:-}" ] || sleep "$drain_s"
wait_for pods_are_gone ||
	give_up restore_pod_still_runs "some of $(pod_names) are still running $limit_s s after their manifests were moved to $aside"
result "{\"stopped\":[$(pod_names)]}"
