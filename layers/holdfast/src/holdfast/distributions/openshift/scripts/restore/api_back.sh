# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until this host's API server responds. If $alone is set, it must also list exactly one etcd pod, which is
# running.
# Variables: alone (1, or empty), limit_s.
api_is_back() {
	output=$(output_of ask_oc get --raw /readyz </dev/null) || return 1
	[ -n "$alone" ] || return 0
	output=$(output_of ask_oc get pods -n openshift-etcd -l k8s-app=etcd \
		-o 'jsonpath={range .items[*]}{.metadata.name} {.status.phase}{"\n"}{end}' </dev/null) || return 1
	[ "$(printf '%s\n' "$output" | grep -c .)" -eq 1 ] && [ "${output##* }" = Running ]
}
wait_for api_is_back || stopped_by openshift_api_silent "the API server is not ready after $limit_s s" "$output"
result '{"ready":true}'
