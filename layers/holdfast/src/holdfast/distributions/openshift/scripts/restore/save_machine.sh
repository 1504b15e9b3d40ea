# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Write the manifest of a new control-plane Machine with the old one's labels and spec. Everything instance-specific
# (status, annotations, finalizers, uid, providerID, ...) is omitted.
# Variables: keep, machine, new_machine, limit_s.
need_keep
oc_get_with_retry "$MACHINE_KIND" "$machine" -n openshift-machine-api --ignore-not-found -o json
old=$output
[ -n "$old" ] || give_up openshift_machine_unknown "the Machine $machine no longer exists"
case $old in *'"providerSpec"'*) ;; *) give_up openshift_machine_unreadable "$machine has no providerSpec" ;; esac
dropped=$(printf '"%s":null,' annotations creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers \
	generateName generation managedFields ownerReferences resourceVersion selfLink uid)
patch="{\"metadata\":{$dropped\"name\":\"$new_machine\"},\"spec\":{\"providerID\":null},\"status\":null}"
output=$({ printf '%s\n' "$old" | ask_oc patch --local -f - --type=merge -p "$patch" -o json >"$keep/machine.json.new"; } 2>&1) ||
	stopped_by openshift_machine_unreadable "copying $machine" "$output"
mv "$keep/machine.json.new" "$keep/machine.json" || stopped_by restore_disk_full "cannot write to $keep" ""
sync
result "{\"machine\":\"$new_machine\",\"kept\":\"$keep/machine.json\"}"
