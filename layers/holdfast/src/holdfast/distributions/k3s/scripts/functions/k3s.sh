# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Shared functions for K3s and RKE2 servers.
# Variables: product (k3s or rke2), data (usually /var/lib/rancher/PRODUCT); in a restore also unit (the service) and
# new (set on new servers).
PATH=$PATH:/opt/rke2/bin
export PATH
: "${new:=}"

# Print the URL of etcd's HTTP API, unless the caller has http_url from a survey. A restore's steps have none, because
# the server writes this configuration again whenever it starts.
etcd_url() {
	[ -z "${http_url:-}" ] || { echo "$http_url" && return; }
	for name in listen-client-http-urls listen-client-urls; do
		urls=$(sed -n "s/^$name:[[:space:]]*//p" "$data/server/db/etcd/config" | tr -d "\"'[:space:]" | tr ',' '\n')
		own=$(printf '%s\n' "$urls" | grep -E '^https://(127\.|localhost|\[::1\])' | head -n 1)
		own=${own:-$(printf '%s\n' "$urls" | grep '^https://' | head -n 1)}
		[ -z "$own" ] || { echo "${own%/}" && return; }
	done
}

# PATH [BODY]: call etcd's HTTP API, because these nodes have no etcdctl. Errors go to stderr in etcdctl's wording.
etcd_http() {
	tls=$data/server/tls/etcd url=$(etcd_url 2>/dev/null) body='{}'
	[ $# -lt 2 ] || body=$2
	[ -n "$url" ] || { echo "$data/server/db/etcd/config has no https client URL" >&2 && return 1; }
	http_response=$(output_of curl -q --silent --show-error --noproxy '*' --max-time "${query_timeout_s:-8}" --cacert "$tls/server-ca.crt" \
		--cert "$tls/client.crt" --key "$tls/client.key" --request POST --data "$body" --write-out '\n%{http_code}' \
		"$url/v3/$1")
	code=$?
	case $code:${http_response##*
} in
	0:200) printf '%s\n' "$http_response" | sed '$d' && return ;;
	7:*) why="connection refused" ;;
	28:*) why="deadline exceeded" ;;
	35:* | 51:* | 58:* | 60:* | 77:*) why="x509" ;;
	*) why="" ;;
	esac
	printf '%s%s: %s\n' "${why:+$why: }" "$url" "$(printf '%s' "$http_response" | tr '\n' ' ')" >&2
	return 1
}

token_hash() { # FILE: hash the password part of the token, as the server does to name its etcd key
	token=$(cat "$1" 2>/dev/null) && [ -n "$token" ] || return 1
	case $token in K10*::*:*) token=${token#*::} token=${token#*:} ;; esac
	printf '%s' "$token" | sha256sum | cut -c 1-12
}

brought_token() { # print the path of the backup's token, from a server's bundle or a token-only one
	for file in "$keep/files/tree$data/server/token" "$keep/files/tree/server-token"; do
		[ ! -f "$file" ] || break
	done
	echo "$file"
}

server_token() { # print the path of the token to use; a new server's local token may be from a failed attempt
	if [ -z "$new" ] && [ -s "$data/server/token" ]; then echo "$data/server/token"; else brought_token; fi
}

legacy_hashes() { # FILE: print the two hashes used before July 2021 (of the whole token and of an empty one)
	for each in "$(cat "$1")" ""; do printf '%s' "$each" | sha256sum | cut -c 1-12; done
}

token_matches_snapshot() { # FILE SNAPSHOT: whether the snapshot's CA keys are encrypted with the token in FILE
	names=$(tr -c '\40-\176' '\n' <"$2" | grep -o '/bootstrap/[0-9a-f]*' | sort -u)
	for each in $(token_hash "$1") $(legacy_hashes "$1"); do
		case $names in *"/bootstrap/$each"*) return ;; esac
	done
	return 1
}

copy_of() { # tls | cred: print the path of that folder's saved copy
	echo "$data/server/$1.holdfast-${keep##*.holdfast-}"
}

# When a key file differs from the key in the database, the server replaces the file if it is older, but refuses to start
# if it is newer. So save a copy of the key files, and backdate the originals. Their folders cannot simply be moved,
# because they also hold unrelated files.
save_keys() {
	for each in tls cred; do
		keys=$data/server/$each copy=$(copy_of $each)
		if [ ! -d "$keys" ] || [ -e "$copy" ]; then continue; fi
		output=$({ rm -rf "$copy.new" && cp -RPp "$keys" "$copy.new" && mv "$copy.new" "$copy"; } 2>&1) ||
			stopped_by restore_tool_failed "copying $keys" "$output"
	done
	backdate_keys
}

backdate_keys() {
	for keys in "$data/server/tls" "$data/server/cred"; do
		[ -d "$keys" ] || continue
		output=$(find "$keys" -type f -exec touch -t 200001010000 {} + 2>&1)
		[ -z "$output" ] || stopped_by restore_tool_failed "backdating the files in $keys" "$output"
	done
}

is_open() { # FILE: whether a process has it open; SQLite takes no lock that flock could test
	# shellcheck disable=SC2012 # one call for all descriptors, because there may be thousands
	ls -l /proc/[0-9]*/fd 2>/dev/null | sed -n 's/.* -> //p' | grep -qxF "$(readlink -f "$1")"
}

is_free() { # whether the database is unlocked; unlike not_in_use, it does not exit
	(not_in_use) >/dev/null 2>&1 9>&1
}

# RKE2 runs etcd and the API server as static pods, which outlive the service. The vendor's script finds all of the
# server's pods through the data directory, and kills them.
kill_etcd() {
	if command -v "$product-killall.sh" >/dev/null && { [ "$product" = rke2 ] || ! is_free; }; then
		RKE2_DATA_DIR=$data K3S_DATA_DIR=$data "$product-killall.sh" </dev/null >&2 2>&1
	fi
	wait_for is_free || not_in_use
}
program_of() { # UNIT-FILE: print the program that it runs
	sed -n 's/^ExecStart=[-@:+!]*\([^ ]*\).*/\1/p' "$1" 2>/dev/null | tail -n 1
}
configuration() { # print the configuration and the service that the server will start with
	if [ -n "$new" ]; then tree=$keep/files/tree; else tree=""; fi
	cat "$tree/etc/rancher/$product/config.yaml" "$tree/etc/rancher/$product/config.yaml.d"/*.y*ml
	if [ -n "$new" ]; then cat "$tree/etc/systemd/system/$unit.service" "$tree/etc/systemd/system/$unit.service.d"/*.conf; else systemctl cat "$unit"; fi
}
bound_addresses() { # print "SETTING ADDRESS" for the addresses that the server listens on
	configuration 2>/dev/null | sed 's/#.*//' | tr -cs 'A-Za-z0-9.:_-' '\n' | awk '
		/^(--)?(node-ip|bind-address):?$/ { name = $0; gsub(/^--|:$/, "", name); next }
		/^[-:]$/ { next }
		!/^([0-9]+\.[0-9]+\.[0-9]+\.[0-9]+|[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*)$/ { name = "" }
		name != "" && !/^(0\.0\.0\.0|127\.0\.0\.1|::1?)$/ { print name, $0 }
	'
}
