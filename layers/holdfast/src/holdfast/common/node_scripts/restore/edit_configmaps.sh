# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# One round of updating kubeadm's ConfigMaps (distributions/kubeadm/configmaps.py): apply the edits, and report them.
# After the first round, also name what else has an old address. The cluster works by now, so a failure is only a warning.
# Variables: api_url, api_ca, api_cert, api_key, names (words NAMESPACE/NAME), edits, endpoint, published (or empty),
# former, pause_s.
true # library: frames
true # library: redact
true # library: edits
true # library: leftovers
warnings="" has_failed=false
request() { # METHOD [BODY]: send it for the ConfigMap $path, and write the response to ./object
	ask_api "$1" "/api/v1/namespaces/${path%/*}/configmaps/${path#*/}" ${2:+"$2"} >object 2>&1 && return
	grep -q '^HTTP 404' object && return 1
	has_failed=true
	warn "put the address $endpoint into the ConfigMap $path manually, because the update failed: $(cat object)"
	return 1
}
apply_edit() { # the object has its resourceVersion, so the API server rejects it after another write
	request GET || return 0
	! has_digest object "$before" || { spliced object "$splices" >edited && request PUT @edited; } || return 0
	[ "$path" = kube-system/kube-proxy ] || return 0 # it reads its kubeconfig only when it starts
	output=$(ask_api DELETE '/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app%3Dkube-proxy' 2>&1) ||
		warn "restart kube-proxy: kubectl -n kube-system delete pods -l k8s-app=kube-proxy"
}
umask 077
sleep "$pause_s"
each_edit apply_edit
for path in $names; do ! request GET || redact "label=$path" - <object; done >sections
rm -f object edited
[ -z "$published" ] || check_published
result "{\"configmaps\":\"$(pack holdfast-configmaps-1 <sections | tr '\n' ,)\",\"has_failed\":$has_failed,\"warnings\":[$warnings]}"
