# shellcheck shell=sh disable=SC2016,SC2034,SC2154 # the caller sets the variables; the pods' shells expand theirs
# Swap every member's data by renaming; the old data goes to $aside/old. Starts only when all members have new data and
# the old cluster has stopped.
# Variables: kubeconfig, pod_namespace, workloads, pod, volume, aside, initial_cluster, limit_s.
is_rebuilt='[ -e "$0/new/asked" ]'
exchange='
	if [ -e "$0/new/member" ]; then
		if [ -e "$1/member" ]; then
			[ ! -e "$0/old/member" ] || { echo "both $0/old and $1 contain data" && exit 1; }
			mkdir -p "$0/old" && mv "$1/member" "$0/old/member" || exit 1
		fi
		mv "$0/new/member" "$1/member" || exit 1
	fi
	[ -e "$1/member" ] && sync'
wait_for no_pod_is_left || stopped_by workload_not_stopped "nothing was swapped" "$output"
open_volumes
for member in $(member_names); do
	output=$(in_volume "$member" "$is_rebuilt" 2>&1 </dev/null) ||
		give_up restore_nothing_rebuilt "the volume of $member has no new data in $aside: $output"
done
for member in $(member_names); do
	output=$(in_volume "$member" "$exchange" "$volume" 2>&1 </dev/null) ||
		stopped_by restore_tool_failed "swapping the data of $member" "$output"
done
close_volumes
result "{\"kept\":\"$aside/old/member\"}"
