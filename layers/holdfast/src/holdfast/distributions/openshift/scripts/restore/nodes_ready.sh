# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until the given nodes are Ready, and report any others that are not.
# Variables: node_names, limit_s.
nodes_are_ready() {
	all=$(output_of ask_oc get nodes -o 'jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}' </dev/null) ||
		{ output=$all && return 1; }
	for each in $node_names; do
		output="node $each is not Ready"
		printf '%s\n' "$all" | grep -qxF -- "$each True" || return 1
	done
}
wait_for nodes_are_ready || stopped_by node_not_ready "timed out after $limit_s s" "$output"
result "{\"ready\":[$(as_strings "$node_names")],\"away\":[$(as_strings "$(printf '%s\n' "$all" | grep -v ' True$' | cut -d ' ' -f 1 | tr '\n' ' ')")]}"
