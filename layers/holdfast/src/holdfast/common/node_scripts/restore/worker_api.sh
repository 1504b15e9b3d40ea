# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# On a worker: print the API server that its kubelet calls, if that is ready and has the cluster's certificate. Changes
# nothing. Variables: limit_s.
ready_server() { # KUBECONFIG
	config=$1 server=$(kubeconfig_field "$1" server)
	case $server in '' | *[!]A-Za-z0-9:/._[-]*) return 1 ;; esac
	authority=$(kubeconfig_field "$config" certificate-authority)
	if [ -z "$authority" ]; then
		authority=authority.crt
		kubeconfig_field "$config" certificate-authority-data | decode_base64 >$authority
	fi
	cert=$(kubeconfig_field "$config" client-certificate) key=$(kubeconfig_field "$config" client-key)
	set -- --cacert "$authority" --url "${server%/}/readyz"
	[ ! -r "$cert" ] || set -- "$@" --cert "$cert" --key "${key:-$cert}"
	[ "$(curl -q -s -g -m "$limit_s" --noproxy '*' -o /dev/null -w '%{http_code}' "$@" </dev/null)" = 200 ] && echo "$server"
}

found=""
for file in "${root:-}"/etc/kubernetes/kubelet.conf "${root:-}"/var/lib/rancher/*/agent/kubelet.kubeconfig; do
	[ -n "$found" ] || [ ! -r "$file" ] || found=$(ready_server "$file")
done
result "{\"ready_server\":\"$found\"}"
