# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Delete a Machine, and optionally wait until it is gone.
# Variables: keep, machine, new_machine, gone (1 to wait, which requires $keep/machine.json), limit_s.
[ "$gone" != 1 ] || [ -s "$keep/machine.json" ] ||
	give_up openshift_machine_unknown "$keep/machine.json, the manifest of $new_machine, no longer exists: not deleting $machine"
wait_for oc_change delete "$MACHINE_KIND" "$machine" -n openshift-machine-api --ignore-not-found --wait=false ||
	stopped_by openshift_api_silent "oc delete machine $machine" "$output"
blockers_path='{.status.phase}, finalizers {.metadata.finalizers}, hooks {.spec.lifecycleHooks.preDrain[*].name}'
is_gone() {
	oc_get "$MACHINE_KIND" "$machine" -n openshift-machine-api --ignore-not-found -o "jsonpath=$blockers_path" && [ -z "$output" ]
}
if [ "$gone" = 1 ]; then
	wait_for is_gone || stopped_by openshift_machine_stays "the Machine $machine still exists after $limit_s s" "$output"
fi
result "{\"machine\":\"$machine\"}"
