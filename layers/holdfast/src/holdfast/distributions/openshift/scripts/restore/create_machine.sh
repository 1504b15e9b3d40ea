# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Create the Machine that save_machine wrote, and wait until it runs and its node is Ready.
# Variables: keep, machine (the old one), new_machine, limit_s.
[ -f "$keep/machine.json" ] || give_up openshift_machine_unknown "$keep/machine.json no longer exists"
apply_machine() {
	output=$(ask_oc apply -f - 2>&1 <"$keep/machine.json")
}
wait_for apply_machine || stopped_by openshift_machine_refused "oc apply of the Machine $new_machine" "$output"
wait_for machine_runs "$new_machine" || stopped_by openshift_machine_not_ready "the new Machine is not ready after $limit_s s" "$output"
result "{\"machine\":\"$new_machine\",\"node\":\"$node\"}"
