# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Call the API server as an administrator. The identity is chosen here rather than in a plan, because a restore may
# replace or renew the node's files. No key leaves the node. Needs credentials.sh.
#
# Variables: api_url, api_ca, and api_cert and api_key (a client certificate to fall back on).

decode_base64() {
	if command -v base64 >/dev/null; then base64 -d; else openssl base64 -d -A; fi
}

kubeconfig_pair() { # FILE: print its client certificate and key, which are either embedded or named
	[ -r "$1" ] || return
	for part in client-certificate client-key; do
		pem=$(kubeconfig_field "$1" $part-data | decode_base64)
		[ -n "$pem" ] || pem=$(cd "${1%/*}" && cat "$(kubeconfig_field "$1" $part)") || return
		printf '%s\n' "$pem"
	done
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

curl_as() ( # IDENTITY CURL-ARGUMENTS...: prints nothing if the node lacks that identity
	cert=/proc/self/fd/7 key=/proc/self/fd/7 pair=""
	case $1 in
	node) cert=$api_cert key=$api_key ;;
	stored) pair=$(stored_pair) || exit ;;
	*) pair=$(kubeconfig_pair "${root:-}/etc/kubernetes/$1") || exit ;;
	esac 2>/dev/null
	shift
	if [ -n "$pair" ]; then # unlink the file before it has the key, so that not even a killed step leaves one behind
		file=$(mktemp /run/holdfast-api.XXXXXX 2>/dev/null || mktemp) || exit
		exec 7>"$file"
		rm -f "$file"
		printf '%s\n' "$pair" >&7
	fi
	curl -q -sS -g --noproxy '*' -A holdfast --cacert "$api_ca" --cert "$cert" --key "$key" -w '\n%{http_code}' "$@" 2>&1 </dev/null
)

is_rejected() { # RESPONSE: whether the caller is unknown or lacks a permission. Admission's denials have status 403 too
	case $1 in
	*401 | *'forbidden: User '*' cannot '*403 | *'"allowed":false'*201 | *'"allowed": false'*201) ;;
	*) return 1 ;;
	esac
}

api_curl() ( # CURL-ARGUMENTS...: print the response or curl's error, then a line with the HTTP status, or with 000
	# admin.conf depends on a binding in the cluster. super-admin.conf does not, but only the first node has it.
	rejection="" failure=""
	for identity in admin.conf super-admin.conf node stored; do
		response=$(curl_as $identity "$@")
		case $?:$response in
		*:) continue ;;
		35:* | 55:* | 56:* | 58:*) failure=$response && continue ;; # TLS failed, perhaps because of this certificate
		esac
		is_rejected "$response" || { printf '%s\n' "$response" && exit; }
		: "${rejection:=$response}"
	done
	printf '%s\n' "${rejection:-$failure}"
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
	case $(api_curl -m 3 "$api_url/readyz") in *200 | *401) ;; *) return 1 ;; esac
	is_rejected "$(api_curl -m 3 "$@")"
}
