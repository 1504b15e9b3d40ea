# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until etcd is a healthy one-member cluster, and compare its revision with the restored one.
# Variables: how, etcd_name, endpoint, ca, cert, key_file, pod_namespace, revision (the restored one, or 0), old_cluster
# (the previous cluster id, or empty), limit_s.
etcd_is_alone() {
	running=$(output_of crictl ps --label io.kubernetes.container.name=etcd -q) || { output=$running && return 1; }
	output="crictl shows $(printf '%s\n' "$running" | grep -c .) containers named etcd"
	[ "$(printf '%s\n' "$running" | grep -c .)" -eq 1 ] || return 1
	output=$(ask_etcd endpoint health) || return 1
	status=$(ask_etcd endpoint status -w json) || { output=$status && return 1; }
	members=$(ask_etcd member list) || { output=$members && return 1; }
	output="its members are: $(printf '%s' "$members" | tr '\n' ';')"
	[ "$(printf '%s\n' "$members" | grep -c ', started, ')" -eq 1 ] && [ "$(printf '%s\n' "$members" | grep -c .)" -eq 1 ]
}
wait_for etcd_is_alone || stopped_by etcd_not_ready "etcd is not ready after $limit_s s" "$output"
id=$(printf '%x' "$(printf '%s' "$status" | number cluster_id)")
now=$(printf '%s' "$status" | number revision)
[ -z "$old_cluster" ] || [ "$id" != "$old_cluster" ] ||
	give_up openshift_not_restored "etcd still has cluster id $id: it started on the old data, not the restored data"
[ "$now" -ge "$revision" ] || give_up openshift_not_restored "etcd is at revision $now, below the restored revision $revision"
result "$(printf '{"member_id":"%x","cluster_id":"%s","version":"%s","revision":%s}' \
	"$(printf '%s' "$status" | number member_id)" "$id" \
	"$(printf '%s' "$status" | sed -n 's/.*"version":"\([^"]*\)".*/\1/p')" "$now")"
