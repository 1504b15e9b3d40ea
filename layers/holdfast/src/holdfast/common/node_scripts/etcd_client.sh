# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Print an etcd client certificate and key, or an error, as one line of JSON. On K3s and RKE2, add the server token.
# Self-contained: pipe it into `sh -s` as root on a control-plane node.
#
# Variables: days (the certificate's lifetime), root (a prefix for all paths, or ""), namespace (the namespace of the
# etcd pods if etcd runs as pods in this cluster, as on GKE on-prem; "" for the node's own etcd).
#
# The private key exists only in a shell variable and in pipes, never in a file, an argument or the environment. printf
# is a builtin in dash, bash and busybox.
set -u
umask 077
LC_ALL=C
export LC_ALL
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin
true # library: processes
unset key certificate token # an inherited variable would be exported to every child process

give_up() { # CODE MESSAGE
	printf '{"code":"%s","message":"%s"}\n' "$1" "$(printf '%s' "$2" | tr -c '\40-\176' ' ' | tr -d '\42\134' | cut -c 1-600)"
	exit 1
}

as_json() { # convert the PEM blocks on standard input to one JSON string
	tr -d '\r' | sed -n '/^-----BEGIN/,/^-----END/p' | awk '{ printf "%s\\n", $0 }'
}

answer() { # SOURCE: print the result from ca_pem, certificate, key and token
	printf '{"source":"%s","ca":"%s","cert":"%s","key":"%s"%s}\n' "$1" "$(printf '%s\n' "$ca_pem" | as_json)" \
		"$(printf '%s\n' "$certificate" | as_json)" "$(printf '%s\n' "$key" | as_json)" "${token:+,\"server_token\":\"$token\"}"
}

external_setting() { # PATTERN: print the first existing file that such a flag or variable names
	for settings in kubernetes/manifests/kube-apiserver.yaml etcd.env etcd/etcd.env etcd/etcd.conf default/etcd \
		systemd/system/etcd.service; do
		path=$(sed -nE "s/^[^#]*($1)[=\"' ]+(\/[^\"' ]+).*/\2/p" "$root/etc/$settings" 2>/dev/null | tail -n 1)
		[ ! -f "$root$path" ] || { echo "$root$path" && return; }
	done
	return 1
}

find_external_ca() { # the same as find_etcd_ca, for an etcd that is not a static pod
	[ ! -f "$root/etc/kubernetes/manifests/etcd.yaml" ] || return 1
	authority=$(external_setting '--etcd-cafile|ETCD_TRUSTED_CA_FILE|--trusted-ca-file') || return 1
	authority_key=${authority%.*}.key
	[ -f "$authority_key" ] || authority_key=${authority%.*}-key.pem
	own=$(external_setting '--etcd-certfile|ETCD_CERT_FILE|--cert-file')
	own_key=$(external_setting '--etcd-keyfile|ETCD_KEY_FILE|--key-file')
}

find_etcd_ca() { # set $token and the paths $authority (etcd's CA), $own (a client certificate), and their keys
	token=""
	! find_external_ca || return 0
	pki=$(sed -n 's/^.*--trusted-ca-file=\(.*\)\/etcd\/ca\.crt.*$/\1/p' "$root/etc/kubernetes/manifests/etcd.yaml" 2>/dev/null |
		head -n 1)
	: "${pki:=/etc/kubernetes/pki}"
	authority=$root$pki/etcd/ca own=$root$pki/apiserver-etcd-client
	for distribution in k3s rke2; do # both use the same file names
		[ ! -f "$authority.crt" ] || break
		authority=$root/var/lib/rancher/$distribution/server/tls/etcd/server-ca
		own=$root/var/lib/rancher/$distribution/server/tls/etcd/client
		token=$(sed 's/["\\]/\\&/g' "$root/var/lib/rancher/$distribution/server/token" 2>/dev/null | tr -d '\r\n')
	done
	[ -f "$authority.crt" ] || give_up etcd_authority_missing \
		"$(uname -n) has no etcd CA in the kubeadm, Kubespray, etcdadm, K3s or RKE2 location ($pki/etcd/ca.crt)"
	authority_key=$authority.key authority=$authority.crt own_key=$own.key own=$own.crt
}

in_namespace() {
	kubectl --kubeconfig "$root/etc/kubernetes/admin.conf" --request-timeout 20s -n "$namespace" "$@"
}

print_from_secret() { # read the certificates from the Secret that the etcd pods mount
	token=""
	found=$(output_of in_namespace get secrets -o name) ||
		give_up etcd_authority_missing "kubectl on $(uname -n): $(printf '%s' "$found" | tail -n 1)"
	secret=$(printf '%s\n' "$found" | grep '/kube-etcd-certs' | head -n 1)
	[ -n "$secret" ] || give_up etcd_authority_missing "the namespace $namespace has no Secret kube-etcd-certs"
	ca_pem=$(in_namespace get "$secret" -o 'jsonpath={.data.etcdCA\.crt}' | base64 -d)
	certificate=$(in_namespace get "$secret" -o 'jsonpath={.data.etcd\.crt}' | base64 -d)
	key=$(in_namespace get "$secret" -o 'jsonpath={.data.etcd\.key}' | base64 -d)
	answer "${secret#*/}"
}

new_key() {
	openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:named_curve 2>/dev/null
}

request() { # use our own configuration: the node's may be incomplete, or may prompt for more fields
	printf '%s\n' "$key" | openssl req -new -sha256 -key /dev/stdin -subj /CN=holdfast -config /dev/fd/3 3<<-END
		[req]
		distinguished_name = name
		[name]
	END
}

sign() { # sign the request on standard input; fail rather than prompt if the CA key has a passphrase
	openssl x509 -req -sha256 -days "$days" -CA "$authority" -CAkey "$authority_key" -passin pass: \
		-set_serial "0x$(openssl rand -hex 16)" -extfile /dev/fd/3 3<<-END
			basicConstraints = critical, CA:FALSE
			keyUsage = critical, digitalSignature
			extendedKeyUsage = clientAuth
			authorityKeyIdentifier = keyid
		END
}

main() {
	if [ -t 1 ]; then
		echo "Refusing to print a private key to a terminal: pipe it into holdfast credentials put ID" >&2
		exit 1
	fi
	[ "$(id -u)" -eq 0 ] || give_up node_not_root "only root can read etcd's CA, but the script runs as $(id -un)"
	[ -z "${namespace:=}" ] || { print_from_secret && return; }
	find_etcd_ca
	ca_pem=$(cat "$authority")
	if [ -f "$authority_key" ] && command -v openssl >/dev/null; then
		key=$(new_key) || give_up node_tool_failed "openssl cannot generate a P-256 key"
		csr=$(output_of request) || give_up node_tool_failed "openssl cannot create the certificate request: $csr"
		certificate=$(printf '%s\n' "$csr" | output_of sign) ||
			give_up node_tool_failed "openssl cannot sign the certificate: $certificate"
		answer issued
	elif [ -f "$own" ] && [ -f "$own_key" ]; then
		certificate=$(cat "$own") key=$(cat "$own_key") own=${own##*/}
		answer "${own%.*}"
	else
		give_up etcd_authority_missing "$(uname -n) has neither ${own:-a client certificate} nor etcd's CA key and openssl"
	fi
}

# The script arrives on standard input, so parse all of it first, and let no command read from there.
main </dev/null
