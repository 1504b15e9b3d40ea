# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until all pods have started, and report those that are not running. Their problems may predate the restore, so
# this fails only if the pods cannot be listed.
# Variables: limit_s.
# Set $pods_down ("NAMESPACE/NAME REASON" for each pod that is not up) and $pending_count (how many to wait for).
list_pods() {
	ask_oc get pods -A -o 'jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {.status.phase} {.status.containerStatuses[*].state.waiting.reason}{"\n"}{end}' \
		>./pods 2>./said </dev/null || { output=$(cat ./said) && rm -f ./pods ./said && return 1; }
	pods_down=$(awk 'NF == 2 && ($2 == "Running" || $2 == "Succeeded") { next }
		NF > 1 { print $1, (NF > 2 ? $3 : $2) }' ./pods)
	# Do not wait for Failed pods: their controllers create new ones.
	pending_count=$(printf '%s\n' "$pods_down" | grep -v ' Failed$' | grep -c .)
	rm -f ./pods ./said
}
all_pods_started() {
	list_pods || return 1
	output="$pending_count pods are not running yet: $(printf '%s\n' "$pods_down" | grep -v ' Failed$' | head -n 3 | tr '\n' ';')"
	[ "$pending_count" -eq 0 ]
}
wait_for all_pods_started || list_pods || stopped_by openshift_api_silent "oc get pods" "$output"
warnings=$(printf '%s\n' "$pods_down" | grep . | head -n 11 | tr -c '\12\40-\176' ' ' | sed 's/["\\]/\\&/g' |
	awk '{ pod = $1; $1 = ""; printf "%s\"the pod %s is not running:%s\"", comma, pod, $0; comma = "," }')
number=$(printf '%s\n' "$pods_down" | grep -c .)
[ "$number" -le 11 ] || warnings="$warnings,\"and $((number - 11)) more pods are not running: oc get pods -A\""
result "{\"away\":$number,\"warnings\":[$warnings]}"
