# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Find what a move leaves to the operator, and warn about it. Nothing here changes a file.
# Variables: former (the names and addresses that are gone).

# An awk function: return the first former name or address in the text. Encoded data and comments do not count.
FIND_FORMER='
	function find_former(text, hosts, words, count, host, word) {
		if (text ~ /^[ \t]*#|-data"?:|secret:|^[A-Za-z0-9+\/=]*$/) return ""
		gsub(/\\n/, " ", text)
		for (host = split(former, hosts, " "); host; host--) {
			if (!index(text, hosts[host])) continue
			count = split(text, words, hosts[host] ~ /:/ ? "[^0-9a-fA-F:]+" : "[^A-Za-z0-9._-]+")
			for (word = 1; word <= count; word++) if (index(words[word] ".", hosts[host] ".") == 1) return hosts[host]
		}
	}'
name_leftovers() { # ROOT PATH...: warn about the files below these paths that refer to a former machine
	prefix=$1
	shift
	leftovers=$(find "$@" -type f -size -2048 ! -name '*.key' ! -name '*.crt' ! -name '*.pem' 2>/dev/null | sort |
		while IFS= read -r each; do
			awk -v former="$former" -v path="${each#"$prefix"}" "$FIND_FORMER"'
				(found = find_former($0)) != "" { printf ", %s (%s)", path, found; exit }' "$each"
		done)
	[ -z "$leftovers" ] || warn "$(uname -n): review these files, which still name an old machine:${leftovers#,}"
}
name_leftovers_on_host() { # check where name resolution and local load balancers keep addresses
	for path in hosts haproxy keepalived nginx; do
		[ -e "${tree:-/nowhere}/etc/$path" ] || set -- "$@" "${root:-}/etc/$path"
	done
	[ $# -eq 0 ] || name_leftovers "${root:-}" "$@"
}
is_other_cluster() { # KUBECONFIG URL: whether the server's certificate is from an authority that it does not trust
	kubeconfig_field "$1" certificate-authority-data | decode_base64 |
		curl -q -s -g -m 5 --noproxy '*' --cacert /dev/stdin -o /dev/null --url "$2/version"
	[ $? -eq 60 ]
}
check_pod_needs() { # MANIFEST MOUNTS: such as kube-vip's or keepalived's, which need a certain network interface
	mounts=$2
	set -- "$1"
	for mount in $mounts; do
		[ -e "$(in_tree "$mount")" ] || [ -e "${root:-}$mount" ] ||
			warn "$(uname -n): ${1#"$tree"} mounts $mount, which the backup lacks. Create it, with the new addresses"
		set -- "$@" "$(in_tree "$mount")"
	done
	interface=$(find "$@" -type f -exec cat {} \; 2>/dev/null | tr -d "\"'\r" | tr ',{}' '[\n*]' | sed 's/ *: */: /' | grep '[a-z]' |
		awk '$1 == "interface" || (follows && $1 == "value:") { print $2; exit } { follows = /name: vip_interface/ }')
	[ -z "$interface" ] || grep -qE "^ *$interface:" /proc/net/dev ||
		warn "$(uname -n): the pod in ${1#"$tree"} uses the network interface $interface, which this machine lacks"
}
objects_with_old_addresses() { # KIND PATH: networks such as Cilium and Calico keep the API's address too
	api_curl -m 10 "$api_url$2?pretty=true" | awk -v kind="$1" -v former="$addresses" "$FIND_FORMER"'
		/^        "name": / && !name { name = $2; gsub(/[",]/, "", name) }
		/^    [{]/ { name = is_named = "" }
		!is_named && !/last-applied/ && (found = find_former($0)) != "" { printf ", %s/%s (%s)", kind, name, found; is_named = 1 }'
}
check_published() { # test the URL $published, and search the objects
	curl -q -s -g -m 3 --noproxy '*' --cacert "$api_ca" -o /dev/null --url "$published/version" </dev/null ||
		warn "$(uname -n) cannot reach the API at $published, which cluster-info gives to clients. Point that load balancer or DNS name to the current machines"
	addresses=$(printf '%s\n' "$former" | tr ' ' '\n' | grep '[.:]' | tr '\n' ' ')
	leftovers=$(
		objects_with_old_addresses configmap /api/v1/namespaces/kube-system/configmaps
		objects_with_old_addresses configmap /api/v1/namespaces/tigera-operator/configmaps
		objects_with_old_addresses daemonset /apis/apps/v1/daemonsets
		objects_with_old_addresses deployment /apis/apps/v1/namespaces/kube-system/deployments
	)
	[ -z "$leftovers" ] || warn "review these objects, which still have an old machine's address:${leftovers#,}"
}
