# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until the API is ready, and stays so while each node renews its lease twice. A server that crashes soon after each
# start responds now and then, and the restored data says that its Node is Ready.
# Variables: product, data, unit, limit_s, node_names (optional).
api_answers() {
	output=$(output_of server_kubectl get --raw /readyz)
	[ "$output" = ok ]
}
wait_for api_answers || stopped_by api_not_ready "the API is not ready after $limit_s s" "$output"
renewals="" interruptions=0 silent=""
nodes_are_running() {
	if ! api_answers; then
		[ -z "$renewals" ] || interruptions=$((interruptions + 1))
		renewals="" && return 1
	fi
	silent=""
	for each in ${node_names:-}; do
		renewed=$(server_kubectl get lease "$each" -n kube-node-lease -o 'jsonpath={.spec.renewTime}' 2>/dev/null) &&
			renewals=$(printf '%s\n' "$renewals" "$each $renewed" | sort -u)
		[ "$(printf '%s\n' "$renewals" | cut -d ' ' -f 1 | grep -cxF -- "$each")" -ge 3 ] || silent="$silent $each"
	done
	output="waiting for the kubelet of$silent"
	[ -z "$silent" ]
}
warning=""
if ! wait_for nodes_are_running; then
	if [ $interruptions -ge 2 ] || ! api_answers; then
		why=$(journalctl -u "$unit" -n 300 --no-pager -o cat 2>/dev/null | last_fatal)
		give_up api_not_ready "the API became ready, but did not stay up${why:+; the log of $unit: $why}"
	fi
	warning="\"no sign of life from the kubelet of$silent; unless the server runs without an agent, check it: journalctl -u $unit\""
fi
result "{\"ready\":true,\"warnings\":[$warning]}"
