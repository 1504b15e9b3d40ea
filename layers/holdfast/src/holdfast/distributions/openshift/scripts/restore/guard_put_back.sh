# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Undo guard_off, unless the guard was already off.
# Variables: keep, limit_s.
was=on
[ ! -s "$keep/guard" ] || was=$(cat "$keep/guard")
wait_for set_guard "$was" || stopped_by openshift_api_silent "oc patch etcd cluster" "$output"
rm -f "$keep/guard"
rmdir "$keep" 2>/dev/null
result "{\"guard\":\"$was\",\"was\":\"$was\"}"
