# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Check that the control plane has failed: gkectl restore would also reset a working one.
# Variables: keep, data_dir (empty), allowed (1 to ignore the cluster's health). See also gkectl.sh.
api_ready() { # whether the admin cluster's API server is ready, which means that its etcd has a quorum
	timeout 20 kubectl --kubeconfig "$kubeconfig" get --raw=/readyz --request-timeout=10s </dev/null >/dev/null 2>&1 9>&-
}

check_lost() {
	health=$keep/gkectl/health
	if diagnose "$keep/gkectl" "$health"; then
		give_up cluster_healthy "gkectl diagnose reports a healthy cluster"
	elif [ -z "$user_cluster" ] && api_ready; then
		give_up cluster_healthy "the API server of the admin cluster is ready. gkectl diagnose reports: $(health_problems "$health")"
	elif [ -n "$user_cluster" ] && ! has_verdict "$health"; then
		give_up gkectl_health_unknown "gkectl diagnose did not check the cluster, which gkectl list shows as $(
			shown=$(state "$keep/gkectl")
			echo "${shown:-unknown}"
		): $(health_problems "$health")"
	fi
}

make_keep
mkdir -p "$keep/gkectl" || give_up restore_disk_full "cannot create a directory in $keep"
[ "$allowed" = 1 ] || check_lost
result '{"ready":true}'
