# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Start the server, and wait until etcd has the expected number of voters, including this member.
# Variables: product, data, data_dir, unit, voters, at (the revision to hash, or 0), limit_s.
member_is_ready() {
	output=$(etcd_http maintenance/status 2>&1) || return 1
	status=$output
	members=$(etcd_http cluster/member/list 2>&1) || { output=$members && return 1; }
	own=$(printf '%s' "$status" | number member_id)
	# Unstarted members have no name, and learners do not vote.
	voting=$(printf '%s' "$members" | tr -d ' \n' | sed 's/{"ID"/\n&/g' | grep '^{"ID"' | grep '"name":"[^"]' | grep -v '"isLearner":true')
	counted=$(printf '%s\n' "$voting" | grep -c '"ID"')
	output="etcd has $counted of $voters voting members"
	[ "$counted" -ge "$voters" ] && printf '%s\n' "$voting" | grep -q "\"ID\":\"$own\"" &&
		[ "$(printf '%s' "$status" | number leader)" != 0 ]
}
# If its token has no hash, a joining server trusts only the authority on its own disk, which may be another cluster's.
# put_aside.sh has saved a copy. The first server needs its file: the reset has just written it.
if [ "$voters" -gt 1 ] && [ ! -d "$data_dir/member" ]; then
	rm -f "$data/server/tls/server-ca.crt" "$data/server/tls/dynamic-cert.json"
fi
output=$(systemctl start --no-block "$unit" 2>&1) || stopped_by restore_unit_failed "systemctl start $unit" "$output"
if ! wait_for member_is_ready; then
	why=$(journalctl -u "$unit" -n 300 --no-pager -o cat 2>/dev/null | last_fatal)
	stopped_by etcd_not_ready "etcd in $unit is not ready after $limit_s s" "$output${why:+; its log: $why}"
fi
# Older etcd releases have no HashKV over HTTP, and a compacted revision has no hash. The hash and revisions are then
# reported as 0, and nothing is compared.
hash=$(etcd_http maintenance/hashkv "{\"revision\":\"$at\"}" 2>/dev/null) || hash="" at=0
# shellcheck disable=SC2046 # split into words on purpose
set -- $(for each in member_id cluster_id leader; do printf '%s' "$status" | number $each; done)
version=$(printf '%s' "$status" | tr -d ' ' | sed -n 's/.*"version":"\([^"]*\)".*/\1/p')
result "$(printf '{"member_id":"%x","cluster_id":"%x","leader":"%x","version":"%s","voters":%s,"learners":0,' \
	"$1" "$2" "$3" "$version" "$counted")$(printf '"revision":%s,"at":%s,"alike":1,"hash":%s,"compact_revision":%s}' \
	"$(printf '%s' "$hash" | number revision)" "$at" "$(printf '%s' "$hash" | number hash)" \
	"$(printf '%s' "$hash" | number compact_revision)")"
