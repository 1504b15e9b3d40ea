# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until the node renews its lease and is Ready.
# Variables: api_url, api_ca, api_cert, api_key, node_name, limit_s.
renewed=""
node_is_ready() {
	try_api GET "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/$node_name" || return 1
	now=$(printf '%s' "$output" | sed -n 's/.*"renewTime": *"\([^"]*\)".*/\1/p')
	: "${renewed:=$now}"
	[ "$now" != "$renewed" ] || { output="its lease has not been renewed since $now" && return 1; }
	try_api GET "/api/v1/nodes/$node_name" || return 1
	printf '%s' "$output" | tr -d ' ' | grep -q '"type":"Ready","status":"True"\|"status":"True","type":"Ready"' ||
		{ output="it is not Ready" && return 1; }
}
wait_for node_is_ready || stopped_by node_not_ready "timed out after $limit_s s waiting for node $node_name" "$output"
result '{"ready":true,"renewed":true}'
