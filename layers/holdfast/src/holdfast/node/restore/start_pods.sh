# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move manifests back into the static pod folder, and wait until their containers run.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), limit_s.
every_s=0.25
move_pods back
rmdir "$aside" 2>/dev/null
pods_have_started() {
	clear_back_off
	every_pod_runs
}
wait_for pods_have_started || give_up restore_pod_not_started "not all of $(pod_names) are running after $limit_s s"
result "{\"started\":[$(pod_names)]}"
