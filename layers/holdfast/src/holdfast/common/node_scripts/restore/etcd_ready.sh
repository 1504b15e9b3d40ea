# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until etcd is healthy with all its voters, then report its state.
# Variables: how (container, host), etcd_name, endpoint, ca, cert, key_file, voters, asked (how many members must
# report the same hash), at (a revision, or 0), limit_s. With disarm, clear the alarms that came with the snapshot.
differs="" alike=0 every_s=0.25
hashes_match() { # whether all members have this member's hash at its current revision; checked only if $at is 0
	[ "$at" = 0 ] || return 0
	differs="" own=$(printf '%s' "$hash" | number hash) now=$(printf '%s' "$hash" | number revision)
	# Some releases refuse to hash at the compacted revision, but not at "the current one".
	[ "$now" != "$(printf '%s' "$hash" | number compact_revision)" ] || now=0
	every=$(ask_etcd --command-timeout 120s endpoint hashkv --cluster --rev "$now" -w json)
	hashes=$(printf '%s\n' "$every" | tr '{' '\n' | sed -n 's/.*"member_id":\([0-9]*\).*"hash":\([0-9]*\).*/\1 \2/p' | sort -u)
	alike=$(printf '%s\n' "$hashes" | grep -c " $own\$")
	output="at revision $now, $alike of $asked members have the hash $own: $(printf '%s\n' "$hashes" | tr '\n' ';')"
	[ -z "$hashes" ] || [ "$(printf '%s\n' "$hashes" | wc -l)" -eq "$alike" ] || differs=$output
	[ "$alike" -ge "$asked" ] && [ -z "$differs" ]
}
etcd_is_ready() {
	locate_etcd 2>/dev/null || { output="" && return 1; }
	[ -z "${disarm:-}" ] || output=$(ask_etcd alarm disarm) || return 1
	output=$(ask_etcd endpoint health) || return 1
	status=$(ask_etcd endpoint status -w json) || { output=$status && return 1; }
	members=$(ask_etcd member list) || { output=$members && return 1; }
	hash=$(ask_etcd --command-timeout 120s endpoint hashkv --rev "$at" -w json) || {
		output=$hash
		case $hash in *compacted* | *future*) at=0 ;; esac # see resolve_revision in restore.sh
		return 1
	}
	learners=$(printf '%s\n' "$members" | grep -c ', true$')
	counted=$(($(printf '%s\n' "$members" | grep -c ', started, ') - learners))
	output="$counted of $voters voters have started"
	[ "$counted" -ge "$voters" ] && [ "$(printf '%s' "$status" | number leader)" != 0 ] && hashes_match
}
wait_for etcd_is_ready || {
	[ -z "$differs" ] || give_up hash_differs "$differs"
	stopped_by etcd_not_ready "etcd is not ready after $limit_s s" "$output"
}
# shellcheck disable=SC2046 # split into words on purpose
set -- $(for each in member_id cluster_id leader; do printf '%s' "$status" | number $each; done)
version=$(printf '%s' "$status" | sed -n 's/.*"version":"\([^"]*\)".*/\1/p')
result "$(printf '{"member_id":"%x","cluster_id":"%x","leader":"%x","version":"%s","voters":%s,"learners":%s,' \
	"$1" "$2" "$3" "$version" "$counted" "$learners")$(printf '"revision":%s,"at":%s,"alike":%s,"hash":%s,"compact_revision":%s}' \
	"$(printf '%s' "$hash" | number revision)" "$at" "$alike" \
	"$(printf '%s' "$hash" | number hash)" "$(printf '%s' "$hash" | number compact_revision)")"
