# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until gkectl reports that the restored cluster is healthy.
# Variables: keep, data_dir (empty), limit_s, every_s. See also gkectl.sh.
make_keep
mkdir -p "$keep/gkectl" || give_up restore_disk_full "cannot create a directory in $keep"
if [ -z "$user_cluster" ]; then # a restored admin cluster has a new kubeconfig
	fresh=$(find "$keep/gkectl" -type f -name '*kubeconfig*' | head -n 1)
	kubeconfig=${fresh:-$kubeconfig}
fi
is_healthy() {
	diagnose "$keep/gkectl" "$keep/gkectl/health" && return
	output=$(health_problems "$keep/gkectl/health")
	return 1
}
wait_for is_healthy || give_up gkectl_restore_failed "gkectl does not report a healthy cluster after $limit_s s: $output"
result '{"ready":true}'
