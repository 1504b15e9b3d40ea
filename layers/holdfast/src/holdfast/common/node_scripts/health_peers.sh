# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Query the etcd members that have not reported through their own nodes. etcd's HTTP API needs no leader for this.
#
# Variables: peers (lines of "PEER_URL [CLIENT_URL]"), seen_peers (peer URLs that need no query), etcd_ca, etcd_cert and
# etcd_key. With finds_peers, the member list is unknown or in doubt, so the node's own files name further members.
# With only_peers, restore/facts.sh runs no other probe. With digest_at, the node's own member is read, and
# hashed unless that is 0. This needs hash_s, etcd_url, own_peer_url, peer_ca, peer_cert and peer_key. http_port is set
# if etcd serves HTTP on a port of its own, as the node's member does at etcd_url.
PEER_S=2
MAX_PEERS=12

post_etcd() { # CLIENT_URL PATH [BODY]
	[ $# -gt 2 ] || set -- "$@" '{}'
	curl -q -sf -g -m "$PEER_S" --noproxy '*' --cacert "$etcd_ca" --cert "$etcd_cert" --key "$etcd_key" -d "$3" \
		--url "$1/v3/$2" 2>/dev/null </dev/null | tr -d ' \n'
}

probe_digest() { # the read makes the member catch up, so it has to come first
	url=${etcd_url%/}
	reached=$(post_etcd "$url" kv/range '{"key":"AA=="}' | number revision)
	PEER_S=$hash_s request="{\"revision\":$digest_at}" last_s=$(($(uptime_s) + hash_s))
	response=$([ "$digest_at" = 0 ] || post_etcd "$url" maintenance/hashkv "$request")
	# The HTTP API of 3.4 and early 3.5 lacks this call, but their peer port has it.
	[ -n "$response" ] || [ "$digest_at" = 0 ] || [ "$(uptime_s)" -ge $last_s ] ||
		response=$(curl -q -sf -g -m "$hash_s" --noproxy '*' --cacert "$peer_ca" --cert "$peer_cert" --key "$peer_key" \
			--http1.1 -X GET -d "$request" --url "${own_peer_url%/}/members/hashkv" 2>/dev/null </dev/null)
	case $response in *'"hash":'*) ;; *) digest_at=0 ;; esac
	printf '"digest":{"reached":%s,"revision":%s,"compact_revision":%s,"hash":%s}\n' "$reached" "$digest_at" \
		"$(printf '%s' "$response" | number compact_revision)" "$(printf '%s' "$response" | number hash)"
}

first_text() { # NAME JSON: print the field's string, or the first of its strings
	printf '%s\n' "$2" | sed -n "s/.*\"$1\":\[\{0,1\}\"\([^\"\\\\]*\)\".*/\1/p"
}

hex_id() { # NAME JSON
	printf %x "$(printf '%s' "$2" | number "$1")"
}

list_members() { # CLIENT_URL: print the members as JSON, and note their URLs for the next round
	{ post_etcd "$1" cluster/member/list && echo; } | tr '{' '\n' | grep '"peerURLs"' | while read -r row; do
		peer_url=$(first_text peerURLs "$row") client_url=$(first_text clientURLs "$row")
		case $row in *'"isLearner":true'*) is_learner=true ;; *) is_learner=false ;; esac
		echo "$peer_url $client_url" >>"$probes/listed"
		printf '%s{"member_id":"%s","name":"%s","peer_urls":["%s"],"client_urls":[%s],"is_learner":%s}' "$comma" \
			"$(hex_id ID "$row")" "$(first_text name "$row")" "$peer_url" "${client_url:+\"$client_url\"}" $is_learner
		comma=,
	done
}

probe_peer() { # PEER_URL CLIENT_URL FILE
	port_state "${1#*://}" "$PEER_S" >"$3.port" &
	[ -z "$2" ] || [ -z "${finds_peers:-}" ] || list_members "$2" >"$3.members" &
	status=$([ -z "$2" ] || post_etcd "$2" maintenance/status)
	wait
	printf '{"url":"%s","port":"%s","member_id":"%s","leader_id":"%s","cluster_id":"%s","members":[%s]}\n' \
		"$1" "$(cat "$3.port")" "$(hex_id member_id "$status")" \
		"$(hex_id leader "$status")" "$(hex_id cluster_id "$status")" "$(cat "$3.members" 2>/dev/null)"
}

recorded_peers() { # kubeadm's first manifest names only its own member, so a stopped member's files are searched too
	etcd_settings | grep -E '^[^#]*(initial-cluster|INITIAL_CLUSTER)[=:]' | tr ',' '\n' |
		sed -En 's|.*=(https?://[^/" ]+:2380).*|\1|p'
	[ -n "$etcd_responds" ] || for files in 'snap/*.snap' 'wal/0000000000000000-*.wal' snap/db; do
		# shellcheck disable=SC2086,SC2034 # a pattern, and the limit of `briefly`
		PROBE_S=$PEER_S && briefly cat "$data_dir"/member/$files | tr -d '\000\134' |
			LC_ALL=C grep -aoE '([{]"id":[0-9]+,|"Value":"[{])"peerURLs":\["[^"]*' | sed 's/.*"//' | sort -u &
	done
	wait
}

start_peer_probes() { # FILE: probe the members in it that are new
	while read -r url client; do
		url=${url%/}
		case $url in *[!][A-Za-z0-9:/._-]* | '') continue ;; *:2380) : "${client:=${url%:*}:2379}" ;; esac
		[ -z "${http_port:-}" ] || client=${url%:*}:$http_port
		case " $seen_peers " in *" $url "*) continue ;; esac
		seen_peers="$seen_peers $url" probed=$((probed + 1))
		[ $probed -gt $MAX_PEERS ] || probe_peer "$url" "${client%/}" "$probes/reply.$probed" >"$probes/peer.$probed" &
	done <"$1"
}

probe_peers() {
	probed=0
	: >"$probes/listed"
	printf '%s\n' "${peers:-}" >"$probes/known"
	start_peer_probes "$probes/known"
	[ -z "${finds_peers:-}" ] || recorded_peers 2>/dev/null | sort -u >"$probes/known"
	start_peer_probes "$probes/known"
	wait
	finds_peers=""
	start_peer_probes "$probes/listed"
	wait
}

report_peers() { # print a health report that has nothing but the peers
	probes=$PWD/probes etcd_responds=""
	rm -rf "$probes" && mkdir "$probes"
	probe_peers
	printf '{"peers":[%s]}' "$(joined peer)"
	rm -rf "$probes"
}
