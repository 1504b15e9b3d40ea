# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Scale the user cluster's workloads to zero, and wait until their pods are gone.
# Variables: kubeconfig, pod_namespace, workloads, limit_s. If drain_s is set, it replaces the pods' grace period.
pods_are_gone() {
	no_pod_is_left && return
	[ -n "${drain_s:-}" ] && [ -n "$pods" ] || return 1
	# This is no forced deletion: a pod stays listed until its kubelet reports that the containers have exited.
	# shellcheck disable=SC2046 # split into words on purpose
	kube delete pod --ignore-not-found --wait=false --grace-period "$drain_s" \
		$(printf '%s\n' "$pods" | awk '{ print $2 }') >/dev/null 2>&1
	return 1
}
for each in $workloads; do
	now=$(output_of kube get "${each%=*}" -o 'jsonpath={.spec.replicas}') ||
		stopped_by admin_cluster_refuses "reading ${each%=*}" "$now"
	case $now in
	0 | "${each#*=}") ;;
	*) give_up workload_changed "${each%=*} had ${each#*=} replicas when the plan was made, but now has $now" ;;
	esac
done
for each in $workloads; do scale "${each%=*}" 0; done
wait_for pods_are_gone || stopped_by workload_not_stopped "the workloads did not stop within $limit_s s" "$output"
result "{\"stopped\":[$(workload_names)]}"
