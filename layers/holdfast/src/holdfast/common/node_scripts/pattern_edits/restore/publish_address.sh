# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Put the addresses of the API and of an external etcd into kubeadm's ConfigMaps, and name what else has old ones. The
# API's address is the one in this node's admin.conf. The cluster works by now, so a failure is only a warning.
# Variables: keep, data_dir, api_url, api_ca, api_cert, api_key, former, successors, api_address, etcd_servers.
true # library: addresses
endpoint=$(kubeconfig_field "${root:-}/etc/kubernetes/admin.conf" server) object="" warnings=""
[ -z "$api_address" ] || endpoint=https://$api_address
make_keep
changes=$keep/files.published # lines "CONFIGMAP OLD-URL", which outlive an interrupted attempt
is_outdated() { # URL
	[ "$1" != "$endpoint" ] && ! is_loopback "$1" && ! is_loopback "$endpoint" || return 1
	[ -n "$api_address" ] || case " $former $successors " in *" $(url_host "$1")"[\ =]*) ;; *) return 1 ;; esac
}
field() { # NAME: print its value in the YAML that $object embeds
	printf '%s\n' "$object" | sed -En "s/.*(\\\\n|\") *$1: (\\\\\"|')?([^\\\\\"' ]+).*/\\3/p"
}
edit() { # SED-COMMAND
	object=$(printf '%s\n' "$object" | sed -E "$1")
}
edit_kubeconfig() {
	old=$(field server)
	if [ -z "$old" ] || ! is_outdated "$old"; then return; fi
	echo "$name $old" >>"$changes"
	edit "s#(server: [\\\\\"']*)$(as_pattern "$old")#\\1$endpoint#g"
}
edit_cluster_configuration() {
	old=$(field controlPlaneEndpoint) line="controlPlaneEndpoint: '${endpoint#https://}'"
	if [ -z "$old" ]; then
		[ -z "$api_address" ] || edit "s#controlPlaneEndpoint: \\\\\"\\\\\"\\\\n##; s#kind: ClusterConfiguration#$line\\\\n&#"
	elif is_outdated "https://$old"; then
		edit "s#controlPlaneEndpoint: (\\\\\"|[^\\\\\"])*#$line#"
	fi
	list='endpoints:((\\n *- )https?://[^\\"]*)+'
	printf '%s\n' "$object" | grep -Eo "$list" | awk -v former="$former" "$FIND_FORMER"'
		find_former($0) != "" { found = 1 } END { exit !found }' || return 0
	edit "s#$list#endpoints:$(printf '%s\n' " $etcd_servers" | sed 's/ /\\2/g')#"
}
update() { # NAMESPACE NAME EDITOR: retry, because a controller may write at the same time
	name=$2 path=/api/v1/namespaces/$1/configmaps/$2
	for pause_s in 1 2 0; do
		if output=$(ask_api GET "$path" 2>&1); then
			object=$output
			$3
			if [ "$object" = "$output" ] || output=$(ask_api PUT "$path" "$object" 2>&1); then return; fi
		fi
		case $output in 'HTTP 404'*) return ;; esac
		sleep $pause_s
	done
	warn "put the address $endpoint into the ConfigMap $1/$2 manually, because the update failed: $output"
}
update kube-public cluster-info edit_kubeconfig
published=$(field server)
update kube-system kube-proxy edit_kubeconfig
update kube-system kubeadm-config edit_cluster_configuration
if grep -qs '^kube-proxy ' "$changes"; then # it reads its kubeconfig only when it starts
	output=$(ask_api DELETE '/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app%3Dkube-proxy' 2>&1) ||
		warn "restart kube-proxy: kubectl -n kube-system delete pods -l k8s-app=kube-proxy"
fi
if [ -s "$changes" ]; then
	read -r _ old <"$changes"
	warn "the API is at $endpoint now, not at $old. Update your kubeconfigs"
	warn "on each worker that is not in the cluster file, and still uses the old address, run as root: sed -i 's#server: .*#server: $endpoint#' /etc/kubernetes/kubelet.conf && systemctl restart kubelet"
fi
: "${published:=$endpoint}"
check_published
rm -f "$changes" && rmdir "$keep" 2>/dev/null
result "{\"warnings\":[$warnings]}"
