# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move manifests back into the static pod folder, and wait until their containers run.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), limit_s. For etcd, `turn` is how many members start before it.
every_s=0.25
# With etcd's initial corruption check, members that start at the same moment each wait 7 s for the others' hashes.
if [ -n "${turn:-}" ] && grep -qsiE 'initial-?corrupt-?check' "$aside"/*; then
	sleep "$((turn * 7 / 10)).$((turn * 7 % 10))" 2>/dev/null || sleep "$turn"
fi
move_pods back
rmdir "$aside" 2>/dev/null
pods_have_started() {
	clear_back_off
	every_pod_runs
}
wait_for pods_have_started || give_up restore_pod_not_started "not all of $(pod_names) are running after $limit_s s"
result "{\"started\":[$(pod_names)]}"
