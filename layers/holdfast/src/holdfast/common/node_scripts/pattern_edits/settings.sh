# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Read and edit the settings that identify a machine, in manifests, units, environment and configuration files. A setting
# is found by its name, as a flag, a variable of etcd or a key. Everything else in a file stays as it is.
# Variables: those of restore/adapt_files.sh, and provider_id.
settings() { # control-plane | kubelet | read NAME: filter standard input, or print the values of one setting
	awk -v mode="$1" -v wanted="${2:-}" -v own="$own" -v successors="$successors" -v addresses="$addresses" \
		-v node_name="$node_name" -v old_member="$old_member" -v member="$member" -v old_peer_url="$old_peer_url" \
		-v initial_cluster="$initial_cluster" -v etcd_servers="$etcd_servers" -v provider_id="${provider_id:-}" '
		function read_pairs(text, map, pairs, pair, count) {
			for (count = split(text, pairs, " "); count; count--) if (split(pairs[count], pair, "=") == 2) map[pair[1]] = pair[2]
		}
		function with_hosts(value, map, out, word, host) {
			if (value in map) return map[value]
			for (out = ""; match(value, /\[[0-9a-fA-F:]+\]|[A-Za-z0-9._-]+=?/); out = out word) {
				out = out substr(value, 1, RSTART - 1)
				host = word = substr(value, RSTART, RLENGTH)
				value = substr(value, RSTART + RLENGTH)
				gsub(/\[|\]/, "", host)
				if (host in map) word = map[host] ~ /:/ ? "[" map[host] "]" : map[host]
			}
			return out value
		}
		function own_address(old, list, count, at) {
			if (old in own_hosts) return own_hosts[old]
			if (old !~ /^[0-9a-fA-F:.]+$/ || old ~ /^(0\.0\.0\.0|127\.0\.0\.1|::1?)$/) return old
			count = split(addresses, list, " ")
			for (at = 1; at <= count; at++) if ((list[at] ~ /:/) == (old ~ /:/)) return list[at]
		}
		function each_item(name, value, items, count, at, item, out) {
			count = split(value, items, ",")
			for (at = 1; at <= count; at++) {
				item = name == "node-labels" ? items[at] : own_address(items[at])
				if (item != "" && item !~ /^[^=]*(topology|failure-domain|instance|(zone|region|hostname|rack)=)/) out = out "," item
			}
			return substr(out, 2)
		}
		function edited(name, value) {
			if (mode == "read") {
				if (name == wanted) print value
			} else if (mode == "kubelet") {
				if (name ~ /^(node-ip|node-labels|address|healthz-?bind-?address)$/) return each_item(name, value)
				if (name == "hostname-override") return node_name
				if (name ~ /^provider-?id$/) return provider_id
			} else {
				if (name ~ /(listen|advertise)-[a-z-]*urls$|(advertise|bind)-address(\.endpoint)?$|^(host|etcdctl-endpoints)$/)
					return with_hosts(value, own_hosts)
				if (name == "name" && value == old_member) return member
				if (name == "initial-cluster" && old_peer_url != "" && index(value, old_peer_url)) return initial_cluster
				if (name == "initial-cluster" || name == "etcd-servers-overrides") return with_hosts(value, all_hosts)
				if (name == "etcd-servers" && etcd_servers != "") return etcd_servers
			}
			return value
		}
		function advance(count) { done = done substr(rest, 1, count); rest = substr(rest, count + 1) }
		function edit_value(name, value, new) {
			if (!match(rest, /^[^-"\047 \t\r\\][^"\047 \t\r\\]*/)) return
			value = substr(rest, 1, RLENGTH)
			sub(/(\]|[,}])+$/, "", value)
			if ((new = edited(name, value)) == value) return
			done = done new
			rest = substr(rest, length(value) + 1)
		}
		BEGIN { read_pairs(own, own_hosts); read_pairs(successors, all_hosts) }
		{ done = ""; rest = $0 }
		!/^[ \t]*[#;]/ {
			if (pending != "" && match(rest, /^[ \t]*(- +|")["\047]?/)) { advance(RLENGTH); edit_value(pending) }
			pending = ""
			while (match(rest, /(--)?[A-Za-z][A-Za-z0-9_.\/-]*/)) {
				name = tolower(substr(rest, RSTART, RLENGTH))
				is_nested = done != "" || RSTART > 1
				advance(RSTART + RLENGTH - 1)
				is_flag = sub(/^--/, "", name)
				if (name == "name" && is_nested && !is_flag) continue # of a pod, container or volume
				sub(/^etcd_/, "", name); gsub(/_/, "-", name)
				if (is_flag && rest ~ /^["\047]?,?[ \t\r]*$/) pending = name
				else if (match(rest, /^(=|:[ \t]+|":[ \t]*)["\047]?/) || (is_flag && match(rest, /^(["\047]?, *| +)["\047]?/))) {
					advance(RLENGTH)
					edit_value(name)
				}
			}
		}
		mode != "read" { print done rest }'
}
