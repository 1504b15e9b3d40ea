# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until the control plane's four operators have been healthy for stable_s, and report other operators that are not.
# `oc adm wait-for-stable-cluster` would wait for all of them, even one that was degraded before the restore.
# Variables: stable_s, limit_s.
CONTROL_PLANE='^(etcd|kube-apiserver|kube-controller-manager|kube-scheduler) '
since=""
control_plane_is_healthy() { # sets $others to the other operators that are unhealthy
	oc_get clusteroperators -o 'jsonpath={range .items[*]}{.metadata.name} Available={.status.conditions[?(@.type=="Available")].status} Progressing={.status.conditions[?(@.type=="Progressing")].status} Degraded={.status.conditions[?(@.type=="Degraded")].status}{"\n"}{end}' || return 1
	listed=$(printf '%s\n' "$output" | grep -cE "$CONTROL_PLANE")
	unhealthy=$(printf '%s\n' "$output" | grep -v ' Available=True Progressing=False Degraded=False$')
	others=$(printf '%s\n' "$unhealthy" | grep -vE "$CONTROL_PLANE")
	output=$(printf '%s\n' "$unhealthy" | grep -E "$CONTROL_PLANE") && return 1
	output="the API lists only $listed of the control plane's 4 operators"
	[ "$listed" -eq 4 ]
}
is_stable() {
	if ! control_plane_is_healthy; then
		since=""
		return 1
	fi
	: "${since:=$(uptime_s)}"
	output="healthy for $(($(uptime_s) - since)) s"
	[ $(($(uptime_s) - since)) -ge "$stable_s" ]
}
wait_for is_stable || stopped_by openshift_not_stable "the control plane's operators are not stable after $limit_s s" "$output"
names=$(printf '%s\n' "$others" | cut -d ' ' -f 1 | tr '\n' ' ' | tr -cd 'a-z0-9. -' | cut -c 1-200 | sed 's/ *$//')
result "{\"stable\":true,\"by\":\"looking\",\"warnings\":[${names:+\"these operators are not healthy yet: $names; to check them: oc get clusteroperators\"}]}"
