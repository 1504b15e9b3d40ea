# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Remove a member from etcd, and clear its CORRUPT alarm. etcd itself refuses a removal that would lose the quorum.
# Variables: product, data, member_id (decimal), limit_s.
removed=false
is_removed() {
	output=$(etcd_http cluster/member/list 2>&1) || return 1
	printf '%s' "$output" | tr -d ' \n' | grep -qF "\"ID\":\"$member_id\"" || return 0
	output=$(etcd_http cluster/member/remove "{\"ID\":\"$member_id\"}" 2>&1) && removed=true
}
wait_for is_removed || stopped_by member_change_failed "removing the member" "$output"
is_disarmed() { # a CORRUPT alarm outlives its member, and blocks all writes. 0 means that etcd could not name one
	for alarmed in "$member_id" 0; do
		output=$(etcd_http maintenance/alarm "{\"action\":\"DEACTIVATE\",\"alarm\":\"CORRUPT\",\"memberID\":\"$alarmed\"}" 2>&1) || return 1
	done
}
wait_for is_disarmed || stopped_by member_change_failed "clearing the member's alarm" "$output"
result "{\"removed\":$removed}"
