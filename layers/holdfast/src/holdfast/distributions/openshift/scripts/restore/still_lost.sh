# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Check that a member is still lost, and that the others have a quorum without it. Read-only.
# Variables: how, etcd_name, endpoint, ca, cert, key_file (for this host's healthy member), member_id ("" if no longer
# listed), node_name, node_wanted (lost or ready), corrupt (set if the member's data is corrupt, in which case it may
# still respond), limit_s.
refuse_pacemaker
need_voters
[ -n "$corrupt" ] || [ "$healthy" -eq "$healthy_others" ] ||
	give_up member_returned "member $member_id on $node_name is responding again: $healthy of $voters voters are healthy"
readded_id=$(printf '%s\n' "$members" | awk -F ', ' -v id="$member_id" -v name="$node_name" 'NF >= 5 && $3 == name && $1 != id { print $1 }')
[ -z "$readded_id" ] || give_up member_returned "the member on $node_name was added again, as $readded_id"
need_quorum "$healthy_others" "$voters" "without $node_name"
oc_get_with_retry node "$node_name" --ignore-not-found -o "jsonpath={.metadata.name} {$ready_status}"
case $node_wanted:${output#* } in
lost:True) give_up member_returned "node $node_name is Ready again: the operator will resync its member" ;;
ready:True | lost:*) ;;
*) give_up member_returned "node $node_name is no longer Ready: $output" ;;
esac
result "{\"voters\":$voters,\"healthy\":$healthy_others}"
