# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Turn the quorum guard back on: without it, an ordinary rollout may lose the quorum. Keeps other overrides.
# Variables: keep, limit_s.
wait_for set_guard on || stopped_by openshift_api_silent "oc patch etcd cluster" "$output"
was=""
[ ! -s "$keep/guard" ] || was=$(cat "$keep/guard")
result "{\"guard\":\"on\",\"was\":\"$was\"}"
