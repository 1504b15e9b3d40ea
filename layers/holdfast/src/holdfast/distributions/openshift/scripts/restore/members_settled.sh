# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until etcd has settled: exactly one Ready pod per voter, all members available according to the operator, and
# every node at the latest revision.
# Variables: how, etcd_name, endpoint, ca, cert, key_file, voters, limit_s.
wanted=$voters
condition() { # TYPE FIELD: sets output
	oc_get etcd cluster -o "jsonpath={.status.conditions[?(@.type==\"$1\")].$2}"
}
is_settled() {
	output=$(etcd_pods) || return 1
	pods=$(printf '%s\n' "$output" | grep -c ' ') ready=$(printf '%s\n' "$output" | grep -c ' True$')
	output="$ready of $pods etcd pods are Ready, expected $wanted"
	[ "$pods" -eq "$wanted" ] && [ "$ready" -eq "$wanted" ] || return 1
	count_voters || { output=$members && return 1; }
	output="$healthy of $voters voters are healthy, expected $wanted"
	[ "$healthy" -eq "$wanted" ] && [ "$voters" -eq "$wanted" ] || return 1
	condition EtcdMembersAvailable status || return 1
	available=$output
	condition EtcdMembersAvailable message || return 1
	output="EtcdMembersAvailable is ${available:-unknown}: $output"
	# The condition stays True as long as there is a quorum; the message names unhealthy members.
	case $available:$output in *nhealthy*) return 1 ;; True:*) ;; *) return 1 ;; esac
	condition NodeInstallerProgressing reason || return 1
	reason=$output
	condition NodeInstallerProgressing message || return 1
	# If the message names two revisions, some nodes are still at the older one.
	revisions=$(printf '%s' "$output" | grep -o 'revision [0-9]*' | sort -u)
	output="NodeInstallerProgressing is ${reason:-unknown}: $output"
	[ "$reason" = AllNodesAtLatestRevision ] && [ "$(printf '%s\n' "$revisions" | grep -c '[0-9]')" -eq 1 ]
}
wait_for is_settled || stopped_by members_not_settled "etcd has not settled after $limit_s s" "$output"
result "{\"voters\":$voters,\"pods\":$pods,\"revision\":${revisions#revision }}"
