# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Turn off the quorum guard, so that the operator deploys etcd even if the quorum is at risk. Record the previous state,
# which a rollback restores.
# Variables: keep, limit_s.
need_keep
guard_is_known() { guard_state; }
if [ ! -s "$keep/guard" ]; then
	wait_for guard_is_known || stopped_by openshift_api_silent "oc get etcd" "$output"
	echo "$guard" >"$keep/guard" || give_up restore_disk_full "cannot write to $keep/guard"
fi
wait_for set_guard off || stopped_by openshift_api_silent "oc patch etcd cluster" "$output"
result "{\"guard\":\"off\",\"was\":\"$(cat "$keep/guard")\"}"
