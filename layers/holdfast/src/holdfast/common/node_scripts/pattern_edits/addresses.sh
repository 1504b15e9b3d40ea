# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Follow the API's address after machines were replaced.
# Variables: former (the names and addresses that are gone), successors (words OLD=NEW), api_address (or empty).
true # library: edits
true # library: leftovers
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
set_server() { # KUBECONFIG OLD NEW
	rewrite "$1" sed -E "/^[[:space:]]*#/!s|(server[\"']?:[[:space:]]*[\"']?)$(as_pattern "$2")|\\1$3|g"
}
