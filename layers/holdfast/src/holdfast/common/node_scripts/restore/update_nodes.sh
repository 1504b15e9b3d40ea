# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Remove and create Nodes. A failure is a warning, and does not keep the controllers from starting.
# Variables: api_url, api_ca, api_cert, api_key, nodes (lines "remove NAME", and "create|recreate|ensure NAME JSON"),
# limit_s. cloud_nodes (lines "NAME JSON") has the Nodes for a cluster with a cloud controller.
true # library: cloud_taint
true # library: api_write
has_role() { # of the Node in $answer
	case $answer in *'"node-role.kubernetes.io/control-plane":'* | *'"node-role.kubernetes.io/master":'*) ;; *) return 1 ;; esac
}
remove_node() { # only one of the control plane. Its mirror pods would tell kubeadm where to find etcd
	write_succeeds GET "/api/v1/nodes/$name" '' || { [ "$status" = 404 ] && return; } || return
	has_role || return 0
	mirrors="labelSelector=tier%3Dcontrol-plane&fieldSelector=spec.nodeName%3D$name"
	write_succeeds DELETE "/api/v1/namespaces/kube-system/pods?$mirrors" '{"gracePeriodSeconds":0}' &&
		write_succeeds DELETE "/api/v1/nodes/$name" '{}'
}
has_cloud_controller() { # kubelet would register with a taint, which has that controller fill in the zone and provider id
	grep -slx kubelet /proc/[0-9]*/comm | while read -r comm; do tr '\0' ' ' <"${comm%comm}cmdline"; done |
		grep -q -e '--cloud-provider[= ]external'
}
create_node() { # kubelet may have been faster
	if [ "$action" != recreate ] && has_cloud_controller; then
		tainted=$(printf '%s\n' "${cloud_nodes:-}" | while read -r each body; do [ "$each" != "$name" ] || printf %s "$body"; done)
		node=${tainted:-$(with_cloud_taint "$node")}
	fi
	write_succeeds POST /api/v1/nodes "{\"apiVersion\":\"v1\",\"kind\":\"Node\",${node#?}" || return
	[ "$status" != 409 ] || write_succeeds PATCH "/api/v1/nodes/$name" "$node"
}
ensure_node() { # a Node that has its role stays as it is
	write_succeeds GET "/api/v1/nodes/$name" '' || [ "$status" = 404 ] || return
	has_role || create_node
}
printf '%s\n' "$nodes" | {
	kept="" absent="" warnings=""
	while read -r action name node; do
		case $action in
		remove) remove_node && continue || kept="$kept $name" ;;
		ensure) ensure_node && continue || absent="$absent $name" ;;
		*) create_node && continue || absent="$absent $name" ;;
		esac
		reason=$(api_error "$answer" | cut -c 1-200)
	done
	[ -z "$kept" ] || warn "old Nodes could not be removed ($reason). Remove them: kubectl delete node$kept"
	[ -z "$absent" ] ||
		warn "Nodes could not be written ($reason). Restart kubelet, then set the labels and taints, on:$absent"
	result "{\"warnings\":[$warnings]}"
}
