# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until the operator has added all voters. If patience_s runs out, force one redeployment. The
# forceRedeploymentReason is unique to the run, so a retry starts no second rollout.
# Variables: how, etcd_name, endpoint, ca, cert, key_file, voters, patience_s, reason, limit_s.
wanted=$voters began_s=$(uptime_s) redeploy_forced=false
force_redeployment() {
	output=$(ask_oc patch etcd cluster --type=merge -p "{\"spec\":{\"forceRedeploymentReason\":\"$reason\"}}" 2>&1) &&
		redeploy_forced=true
}
all_joined() {
	if count_voters; then
		output="$healthy of $voters voters are healthy, expected $wanted"
		[ "$healthy" -lt "$wanted" ] || [ "$voters" -lt "$wanted" ] || return 0
	else
		output=$members
	fi
	if [ $redeploy_forced = false ] && [ $(($(uptime_s) - began_s)) -ge "$patience_s" ]; then force_redeployment; fi
	return 1
}
[ "$patience_s" -gt 0 ] || wait_for force_redeployment || stopped_by openshift_api_silent "oc patch etcd cluster" "$output"
wait_for all_joined || stopped_by member_not_joined "the member did not join within $limit_s s" "$output; pods: $(etcd_pods | tr '\n' ';')"
result "{\"voters\":$voters,\"healthy\":$healthy,\"redeployed\":$redeploy_forced}"
