# shellcheck shell=sh disable=SC2016,SC2034,SC2154 # the caller sets the variables; the pods' shells expand theirs
# Undo rebuild_members: remove the unused new data and the utility pods. A volume that cannot be mounted, which may be
# why the rebuild failed, is left as it is; its leftovers are harmless.
# Variables: kubeconfig, pod_namespace, pod, aside, initial_cluster, limit_s.
remove='rm -rf "$0"/new "$0"/new.part "$0/snapshot.db" && if [ -d "$0" ]; then rmdir "$0" || ls "$0/old"; fi'
removed=true original_limit=$limit_s limit_s=30
for member in $(member_names); do
	wait_for is_settled "$member"
	if ! volume_is_open "$member"; then
		removed=false
		break
	fi
	output=$(in_volume "$member" "$remove" 2>&1 </dev/null) || stopped_by restore_tool_failed "the volume of $member" "$output"
done
limit_s=$original_limit
close_volumes
result "{\"removed\":$removed}"
