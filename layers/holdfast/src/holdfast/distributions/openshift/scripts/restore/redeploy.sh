# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Force a rollout of a component's static pods, and wait until all nodes are at the same, newer revision. The
# redeployment reason is unique to the run, so a retry starts no second rollout.
# Variables: kind (etcd, kubeapiserver, kubecontrollermanager, kubescheduler), reason, keep, limit_s.
need_keep
read_rollout() { # set state, message and revisions; more than one revision means that some nodes are behind
	oc_get "$kind" cluster -o 'jsonpath={.status.conditions[?(@.type=="NodeInstallerProgressing")].reason}' || return 1
	state=$output
	oc_get "$kind" cluster -o 'jsonpath={.status.conditions[?(@.type=="NodeInstallerProgressing")].message}' || return 1
	message=$output
	revisions=$(printf '%s\n' "$message" | grep -o 'revision [0-9][0-9]*' | cut -d ' ' -f 2 | sort -un)
}
has_revision() {
	read_rollout || return 1
	output="NodeInstallerProgressing is ${state:-unknown}: $message"
	[ -n "$revisions" ]
}
if [ ! -s "$keep/before-$kind" ]; then
	wait_for has_revision || stopped_by openshift_api_silent "oc get $kind" "$output"
	{ printf '%s\n' "$revisions" | tail -n 1 >"$keep/before-$kind.new" && mv "$keep/before-$kind.new" "$keep/before-$kind"; } ||
		give_up restore_disk_full "cannot write to $keep/before-$kind"
fi
before=$(cat "$keep/before-$kind")
request_rollout() {
	output=$(ask_oc patch "$kind" cluster --type=merge -p "{\"spec\":{\"forceRedeploymentReason\":\"$reason\"}}" 2>&1 </dev/null)
}
wait_for request_rollout || stopped_by openshift_api_silent "oc patch $kind cluster" "$output"
is_rolled_out() {
	read_rollout || return 1
	output="NodeInstallerProgressing is ${state:-unknown}: $message (before: revision $before)"
	say "$kind: $output"
	[ "$state" = AllNodesAtLatestRevision ] && [ "$(printf '%s\n' "$revisions" | grep -c .)" -eq 1 ] && [ "$revisions" -gt "$before" ]
}
wait_for is_rolled_out || stopped_by openshift_rollout_stuck "the rollout of $kind did not finish within $limit_s s" "$output"
result "{\"kind\":\"$kind\",\"before\":$before,\"revision\":$revisions}"
