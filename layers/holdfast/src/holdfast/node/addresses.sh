# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Follow the API's address after machines were replaced, and find what still refers to the old ones.
# Variables: former (the names and addresses that are gone), successors (words OLD=NEW), api_address (or empty).
url_host() { # URL or HOST:PORT
	set -- "${1#*://}"
	case $1 in \[*) set -- "${1#?}" && echo "${1%%]*}" ;; *) echo "${1%%[:/]*}" ;; esac
}
is_loopback() { # URL
	case $(url_host "$1") in localhost | 127.0.0.1 | ::1) ;; *) return 1 ;; esac
}
moved_url() ( # URL PAIRS: print it with its host replaced; fails if no pair has that host
	old=$(url_host "$1")
	for pair in $2; do
		[ "${pair%%=*}" = "$old" ] || continue
		new=${pair#*=} rest=${1#*://}
		rest=${rest#*"$old"}
		case $new in *:*) new="[$new]" ;; esac
		echo "https://$new${rest#]}" && exit
	done
	exit 1
)
current_server() { # URL: print where a client that used it finds the API now. A proxy on the client's own machine stays
	if [ -n "$api_address" ] && ! is_loopback "$1"; then
		echo "https://$api_address"
	else
		moved_url "$1" "$successors" || echo "$1"
	fi
}
as_pattern() { # TEXT: escape it for sed -E
	printf '%s\n' "$1" | sed 's/[].[]/\\&/g'
}
rewrite() { # FILE COMMAND...: filter the file through the command, atomically and with the same owner and mode
	rewritten=$1 next=${1%/*}/.holdfast.new
	shift
	{ cp -p "$rewritten" "$next" && "$@" <"$rewritten" >"$next" && mv -f "$next" "$rewritten"; } ||
		give_up restore_tool_failed "cannot rewrite $rewritten"
}
set_server() { # KUBECONFIG OLD NEW
	rewrite "$1" sed -E "/^[[:space:]]*#/!s|(server[\"']?:[[:space:]]*[\"']?)$(as_pattern "$2")|\\1$3|g"
}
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
