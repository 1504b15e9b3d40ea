# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Poll etcd's events as adapters/etcd/watch.py does, through the member's JSON gateway, and upload them. They contain Secrets,
# so they never appear in the output, which Systems Manager stores.
#
# Variables: http_url, ca, cert, key_file, first (0: the current revision), max_backlog,
# max_db_size (0: none), max_bytes, watch_s. Secret: events_url.
MAX_LEASES=200

call_etcd() { # PATH BODY SECONDS; replaces the shell, so that $! is curl
	exec curl -q -sS -g -N --noproxy '*' --max-time "$3" --cacert "$ca" --cert "$cert" --key "$key_file" \
		--request POST --data "$2" "$http_url/v3/$1"
}

ask() { # PATH BODY: set $response
	response=$(output_of call_etcd "$1" "$2" 5) || give_up node_etcd_not_running "$http_url: $response"
}

values_of() { # NAME: print the values of a JSON string field on standard input
	grep -o "\"$1\": *\"[-+.0-9A-Za-z]*\"" | cut -d '"' -f 4
}

field() { # NAME: set $value to that field of $response
	value=$(printf '%s\n' "$response" | values_of "$1" | head -n 1)
	[ -n "$value" ] || give_up node_etcd_not_running "$http_url: $response"
}

is_compacted() { # REVISION
	[ "$1" -ge 1 ] || return 0
	ask kv/range "{\"key\":\"AA==\",\"count_only\":true,\"serializable\":true,\"revision\":\"$1\"}"
	case $response in *"has been compacted"*) return 0 ;; esac
	field revision
	return 1
}

has_enough() {
	[ "$(size_of work/events)" -lt "$max_bytes" ] || return 0
	tail -n 1 work/events >work/last
	[ $(($(wc -l <work/last))) -eq 1 ] || return 1
	! grep -q '"canceled": *true' work/last || return 0
	! grep -q '"fragment": *true' work/last || return 1
	newest=$(values_of mod_revision <work/last | tail -n 1)
	[ "${newest:-0}" -ge "$head" ]
}

read_events() { # a watch never ends, so its output may stop within a transaction
	call_etcd watch "{\"create_request\":{\"key\":\"AA==\",\"range_end\":\"AA==\",\"start_revision\":\"$first\",\"fragment\":true}}" \
		"$watch_s" >>work/events 9>&- &
	watcher=$!
	while kill -0 $watcher 2>/dev/null && ! has_enough; do sleep 0.2 2>/dev/null || sleep 1; done
	kill $watcher 2>/dev/null
	wait $watcher 2>/dev/null
}

is_too_large() {
	[ $((head - first)) -le "$max_backlog" ] || return 0
	[ "$first" -lt "$head" ] && [ "$max_db_size" -gt 0 ] && [ "${db_size:-0}" -gt "$max_db_size" ]
}

read_leases() { # set $leases to JSON pairs of id and TTL
	for lease in $(values_of lease <work/events | sort -u | head -n $MAX_LEASES); do
		ask lease/timetolive "{\"ID\":\"$lease\"}"
		ttl=$(printf '%s\n' "$response" | values_of grantedTTL)
		[ -z "$ttl" ] || leases="$leases${leases:+,}\"$lease\":$ttl"
	done
}

trap remove_work EXIT
trap 'exit 143' TERM INT HUP
need curl gzip sha256sum
prepare_work_dir
check_url "$events_url"
# A step's directory is normally kept for two days, but there is a new one for every poll.
find .. -maxdepth 1 -type d -name 'capture-*' -mmin +10 -exec rm -rf {} +
ask maintenance/status '{}'
field version && version=$value
db_size=$(printf '%s\n' "$response" | values_of dbSizeInUse) # since etcd 3.4
field raftIndex && index_before=$value
ask kv/range '{"key":"AA==","count_only":true}'
field cluster_id && cluster_id=$value
field member_id && member_id=$value
field revision && head=$value
ask maintenance/status '{}'
field raftIndex && index_after=$value
[ "$first" -gt 0 ] || first=$head
: >work/events
leases="" at_compaction=false compacted=false
if [ "$first" -le "$head" ]; then
	if ! is_too_large && { [ "$first" -lt "$head" ] || ! is_compacted $((first - 1)); }; then
		read_events
	fi
	if is_compacted $((first - 1)); then
		at_compaction=true
		! is_compacted "$first" || compacted=true
	fi
	read_leases
fi
head -c "$max_bytes" work/events | gzip -1 >work/events.gz || give_up node_disk_full "cannot write to $PWD"
size=$(size_of work/events.gz)
digest=$(sha256 <work/events.gz)
send work/events.gz "$events_url" "the events" "$put_headers"
result "$(printf '{"cluster_id":%s,"member_id":%s,"version":"%s","revision":%s,"at_compaction":%s,"compacted":%s,' \
	"$cluster_id" "$member_id" "$version" "$head" "$at_compaction" "$compacted")$(
	printf '"raft_index_before":%s,"raft_index_after":%s,"db_size":%s,' "$index_before" "$index_after" "${db_size:-0}"
	printf '"leases":{%s},"size":%s,"sha256":"%s"}' "$leases" "$size" "$digest")"
