# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until all members are healthy and agree on the leader and the data, then report their state.
# Variables: kubeconfig, pod_namespace, pod_container, initial_cluster, how (container), endpoint, ca, cert, key_file, at (a
# revision, or 0), limit_s.
ask() { # ARGUMENTS: run etcdctl on $member
	runtime=kubectl container=$member output_of run_etcdctl --command-timeout 8s "$@" </dev/null
}
members_are_ready() {
	states="" voters=0
	for member in $(member_names); do
		output=$(ask endpoint health) || return 1
		status=$(ask endpoint status -w json) || { output=$status && return 1; }
		hash=$(ask endpoint hashkv --rev "$at" -w json) || {
			output=$hash
			case $hash in *compacted* | *future*) at=0 ;; esac # see resolve_revision in restore.sh
			return 1
		}
		states="$states$(printf '%s' "$status" | number leader) $(printf '%s' "$hash" | number hash);" voters=$((voters + 1))
	done
	members=$(ask member list) || { output=$members && return 1; }
	started=$(printf '%s\n' "$members" | grep -c ', started, ')
	output="$started of $voters members have started; their leaders and hashes: $states"
	[ "$started" -eq "$voters" ] && [ "$(printf '%s' "$states" | tr ';' '\n' | sort -u | wc -l)" -eq 1 ]
}
wait_for members_are_ready || stopped_by etcd_not_ready "etcd is not ready after $limit_s s" "$output"
# shellcheck disable=SC2046 # split into words on purpose
set -- $(for each in member_id cluster_id leader; do printf '%s' "$status" | number $each; done)
version=$(printf '%s' "$status" | sed -n 's/.*"version":"\([^"]*\)".*/\1/p')
result "$(printf '{"member_id":"%x","cluster_id":"%x","leader":"%x","version":"%s","voters":%s,"learners":0,' \
	"$1" "$2" "$3" "$version" "$voters")$(printf '"revision":%s,"at":%s,"alike":%s,"hash":%s,"compact_revision":%s}' \
	"$(printf '%s' "$hash" | number revision)" "$at" "$voters" \
	"$(printf '%s' "$hash" | number hash)" "$(printf '%s' "$hash" | number compact_revision)")"
