# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until all cluster operators have been healthy for stable_s, with oc's own command or, on an old oc, by polling.
# Variables: stable_s, limit_s.
by=oc since=""
# For an unknown subcommand, oc prints the parent's help and exits with 0.
oc adm wait-for-stable-cluster --help 2>/dev/null </dev/null | grep -q -e --minimum-stable-period || by=looking
operators_are_healthy() {
	output=$(ask_oc get clusteroperators -o 'jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Available")].status} {.status.conditions[?(@.type=="Progressing")].status} {.status.conditions[?(@.type=="Degraded")].status}{"\n"}{end}' 2>&1 </dev/null) || return 1
	printf '%s\n' "$output" | grep -q ' True False False$' || return 1
	output=$(printf '%s\n' "$output" | grep -v ' True False False$')
	[ -z "$output" ]
}
is_stable() {
	if [ $by = oc ]; then
		left=$((until_s - $(uptime_s)))
		[ $left -gt 0 ] || return 1
		# oc exits on API errors while servers restart; wait_for retries. No request timeout applies here.
		run_with_progress ./stable oc --kubeconfig "$oc_config" adm wait-for-stable-cluster \
			--minimum-stable-period="${stable_s}s" --timeout="${left}s" && return 0
		output=$(tail -n 3 ./stable) && return 1
	fi
	if ! operators_are_healthy; then
		since=""
		return 1
	fi
	: "${since:=$(uptime_s)}"
	output="all healthy for $(($(uptime_s) - since)) s"
	[ $(($(uptime_s) - since)) -ge "$stable_s" ]
}
wait_for is_stable || {
	[ $by = looking ] || operators_are_healthy
	stopped_by openshift_not_stable "the cluster operators are not stable after $limit_s s" "$output"
}
result "{\"stable\":true,\"by\":\"$by\"}"
