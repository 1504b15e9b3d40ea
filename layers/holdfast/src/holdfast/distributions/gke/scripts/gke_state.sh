# shellcheck shell=sh disable=SC2154 # frames.sh and host.sh come before this script, and survey.sh after it
# Print the state in GKE's cluster object, such as RUNNING or UPGRADING. Prints nothing if the API server is down, or
# the release has no such field.
#
# Variables: own_kind (onpremadminclusters, or onpremuserclusters).

more_facts() { # --cache-dir keeps kubectl from writing a cache to root's home
	within 8 kubectl --kubeconfig "$root/etc/kubernetes/admin.conf" --request-timeout=5s --cache-dir=/dev/null \
		get "$own_kind" --all-namespaces -o 'jsonpath={range .items[*]}state={.status.clusterState}{"\n"}{end}' \
		</dev/null 2>/dev/null
}
