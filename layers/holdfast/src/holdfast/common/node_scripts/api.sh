# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Call the API server as an administrator. The identity is chosen here rather than in a plan, because a restore may
# replace or renew the node's files. No key leaves the node. Needs credentials.sh.
#
# Variables: api_url, api_ca, and api_cert and api_key (a client certificate to fall back on).

decode_base64() {
	if command -v base64 >/dev/null; then base64 -d; else openssl base64 -d -A; fi
}

kubeconfig_pair() { # FILE: print its client certificate and key, which are either embedded or named
	[ -r "$1" ] && awk -v folder="${1%/*}/" "$KUBECONFIG_READER"'
		function part(name, text, file) {
			text = decoded(field(name "-data")); file = field(name)
			if (text == "" && file != "") text = text_of(file ~ /^\// ? file : folder file)
			if (text == "") exit 1
			return text
		}
		BEGIN { read_kubeconfig(ARGV[1]); print part("client-certificate") "\n" part("client-key") }' "$1"
}

stored_pair() { # RKE1 keeps its administrator's certificate and key in the cluster, where the nodes may read them
	[ "${api_cert##*/}" = kube-node.pem ] || return
	for stored_as in secrets configmaps; do
		curl_as node -m 4 "$api_url/api/v1/namespaces/kube-system/$stored_as/full-cluster-state" |
			case $stored_as in
			secrets) sed -n 's/.*"full-cluster-state": *"\([^"]*\)".*/\1/p' | decode_base64 ;;
			*) sed -e 's/\\"/"/g' -e 's/\\\\n/\\n/g' ;;
			esac | tr -d '\n' | grep -o '"kube-admin": *{[^}]*' | tail -n 1 | tr '"' '\n' |
			awk '/^-----BEGIN/ { gsub(/\\n/, "\n"); print; found = 1 } END { exit !found }' && return
	done
}

# Keep an identity's certificate and key on descriptor 7, for all later requests of this shell. The file is unlinked
# before it has the key, so that not even a killed step leaves one behind.
hold_identity() { # IDENTITY: fails if the node lacks it
	case $1 in
	stored) pair=$(stored_pair) ;;
	*) pair=$(kubeconfig_pair "${root:-}/etc/kubernetes/$1") ;;
	esac 2>/dev/null || return
	pair_file=$(mktemp /run/holdfast-api.XXXXXX 2>/dev/null) || pair_file=$(mktemp) || return
	exec 7>"$pair_file"
	rm -f "$pair_file"
	printf '%s\n' "$pair" >&7
	held_identity=$1 pair=""
}

curl_as() { # IDENTITY CURL-ARGUMENTS...: prints nothing if the node lacks that identity. It replaces its subshell
	cert=/proc/self/fd/7 key=/proc/self/fd/7
	case $1 in
	node) cert=$api_cert key=$api_key ;;
	"${held_identity:-}") ;;
	*) hold_identity "$1" || exit ;;
	esac
	shift
	exec curl -q -sS -g --noproxy '*' -A holdfast --cacert "$api_ca" --cert "$cert" --key "$key" -w '\n%{http_code}' "$@" 2>&1 </dev/null
}

is_rejected() { # RESPONSE: whether the caller is unknown or lacks a permission. Admission's denials have status 403 too
	case $1 in
	*401 | *'forbidden: User '*' cannot '*403 | *'"allowed":false'*201 | *'"allowed": false'*201) ;;
	*) return 1 ;;
	esac
}

request_api() { # CURL-ARGUMENTS...: set $reply to the response or curl's error, then a line with the HTTP status, or with 000
	# admin.conf depends on a binding in the cluster. super-admin.conf does not, but only the first node has it.
	rejection="" failure=""
	for identity in admin.conf super-admin.conf node stored; do
		reply=$(curl_as $identity "$@")
		case $?:$reply in
		*:) continue ;;
		35:* | 55:* | 56:* | 58:*) failure=$reply && continue ;; # TLS failed, perhaps because of this certificate
		esac
		is_rejected "$reply" || return 0
		: "${rejection:=$reply}"
	done
	reply=${rejection:-$failure}
}

api_curl() ( # CURL-ARGUMENTS...: print the reply of request_api
	request_api "$@"
	printf '%s\n' "$reply"
)

api_status() { # RESPONSE
	printf '%s\n' "$1" | tail -n 1
}

api_error() { # RESPONSE: print its status and message on one line
	printf '%s\n' "$1" | sed '$d' | tr '\n' ' ' |
		sed -E -e 's/^[^}]*[}]?[^}]*"message": *"(([^"\\]|\\.)*)", *"reason".*/\1/' -e 's/\\"/"/g' \
			-e 's/\[\+\][^ ]* ok *//g' -e "s/^/HTTP $(api_status "$1"): /" -e 's/^HTTP 000: //'
}

lacks_permission() { # CURL-ARGUMENTS...: whether every identity is rejected
	# An API server that is starting rejects requests until it has loaded the roles.
	request_api -m 3 "$api_url/readyz"
	case $reply in *200 | *401) ;; *) return 1 ;; esac
	request_api -m 3 "$@"
	is_rejected "$reply"
}
