# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Remove an etcd member from the cluster, unless that would lose the quorum, and clear its CORRUPT alarm.
# Variables: how (container, host), etcd_name, endpoint, ca, cert, key_file, name, member_id (hexadecimal), limit_s.
# With lost=1, the member is expected to be down; if it responds again, the step fails instead of removing it.
need_voters
[ -z "${lost:-}" ] || [ "$healthy" -eq "$healthy_others" ] ||
	give_up member_returned "member $member_id on $name is responding again: $healthy of $voters voters are healthy"
removed=false
entry=$(printf '%s\n' "$members" | grep "^$member_id, ")
if [ -n "$entry" ]; then
	case $(printf '%s' "$entry" | awk -F ', ' '{ print $3 }') in
	"$name" | "") ;;
	*) give_up member_differs "member $member_id is not $name: $entry" ;;
	esac
	case $entry in *', true') ;; *)
		need_quorum "$healthy" "$voters" "to remove a member"
		need_quorum "$healthy_others" $((voters - 1)) "after the removal of $name"
		;;
	esac
	is_removed() {
		output=$(ask_etcd member remove "$member_id") || case $output in *'member not found'*) ;; *) return 1 ;; esac
	}
	wait_for is_removed || stopped_by member_change_failed "etcdctl member remove $member_id" "$output"
	removed=true
fi
# A CORRUPT alarm outlives its member, and blocks all writes. It stays if it names a member that remains.
alarms=$(ask_etcd alarm list | grep alarm:CORRUPT)
for alarmed in $(printf '%s\n' "$alarms" | sed -n 's/^memberID:\([0-9]*\) .*/\1/p'); do
	if printf '%s\n' "$members" | grep -v "^$member_id, " | grep -q "^$(printf %x "$alarmed"), "; then alarms=""; fi
done
is_disarmed() { output=$(ask_etcd alarm disarm); }
[ -z "$alarms" ] || wait_for is_disarmed || stopped_by member_change_failed "etcdctl alarm disarm" "$output"
result "{\"removed\":$removed}"
