# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Make a restored database that was full accept writes: drop its old revisions, shrink its file, and clear the alarms.
# No client may be writing. Variables: how, etcd_name, endpoint, ca, cert, key_file, quota (0 if unknown), limit_s.
slowly() { # ARGUMENTS
	output=$(ask_etcd --command-timeout "${limit_s}s" "$@")
}
is_compacted() { # a compaction that another member or the restore began runs in the background, and frees pages
	in_use_before=${in_use:-}
	output=$(ask_etcd endpoint status -w json) || return 1
	in_use=$(printf '%s' "$output" | number dbSizeInUse)
	[ "$in_use" = "$in_use_before" ]
}
wait_for locate_etcd 2>/dev/null || give_up etcd_not_ready "etcd is not running"
output=$(ask_etcd endpoint status -w json) || stopped_by etcd_not_ready "etcdctl endpoint status" "$output"
slowly compact --physical "$(printf '%s' "$output" | number revision)" ||
	case $output in *compacted*) ;; *) stopped_by etcd_not_ready "etcdctl compact" "$output" ;; esac
wait_for is_compacted || stopped_by etcd_not_ready "the compaction has not finished after $limit_s s" "$output"
slowly defrag || stopped_by etcd_not_ready "etcdctl defrag" "$output"
output=$(ask_etcd endpoint status -w json) || stopped_by etcd_not_ready "etcdctl endpoint status" "$output"
size=$(printf '%s' "$output" | number dbSize)
own_quota=$(grep -slx etcd /proc/[0-9]*/comm | while IFS= read -r process; do tr '\0' '\n' <"${process%comm}cmdline"; done |
	sed -n 's/^--quota-backend-bytes=//p' | sort -n | tail -n 1) # it may have been raised since the plan was made
[ "$quota" = 0 ] || [ "$size" -lt "$quota" ] || [ "$size" -lt "${own_quota:-0}" ] 2>/dev/null ||
	give_up backup_over_quota "the database still has $size bytes, and etcd's quota is $quota"
is_disarmed() {
	output=$(ask_etcd alarm disarm)
}
wait_for is_disarmed || stopped_by etcd_not_ready "etcdctl alarm disarm" "$output"
result '{"ready":true}'
