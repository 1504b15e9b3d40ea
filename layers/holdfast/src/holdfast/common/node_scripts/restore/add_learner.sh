# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Add a member to etcd as a learner, which has no vote yet.
# Variables: how (container, host), etcd_name, endpoint, ca, cert, key_file, name, peer_urls, limit_s.
member_id=""
need_voters
member_by_peer_urls() { # print "ID NAME LEARNER" for the member with these peer URLs
	printf '%s\n' "$members" | awk -F ', ' -v urls="$peer_urls" '$4 == urls { print $1, $3, $6 }'
}
if [ -z "$(member_by_peer_urls)" ]; then
	need_quorum "$healthy" "$voters" "to add a member"
	got_answer() { # etcd refuses with "unhealthy cluster" until its members have been connected for five seconds
		output=$(ask_etcd member add "$name" --learner --peer-urls "$peer_urls") && added=true
		case $output in *'unhealthy cluster'*) return 1 ;; esac
	}
	added=false
	wait_for got_answer
	$added || stopped_by member_change_failed "etcdctl member add $name" "$output"
	members=$(ask_etcd member list) || stopped_by member_change_failed "etcdctl member list" "$members"
fi
case $(member_by_peer_urls) in
*' true') ;;
*) # a voter: either already promoted (healthy), or a lost member that was never removed (unhealthy)
	member_id=$(member_by_peer_urls | cut -d ' ' -f 1)
	need_voters
	case $(member_by_peer_urls) in "$member_id $name "*) ;; *) healthy=0 ;; esac
	[ "$healthy" -gt "$healthy_others" ] || give_up member_differs "a member with $peer_urls is already a voter: $(member_by_peer_urls)"
	;;
esac
result "{\"member_id\":\"$(member_by_peer_urls | cut -d ' ' -f 1)\"}"
