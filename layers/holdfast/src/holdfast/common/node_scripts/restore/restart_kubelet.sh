# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Restart kubelet, to clear its cached state.
# Variables: limit_s. Optional: if_running (the operator may have stopped this kubelet, to keep a former leader down).
if [ -n "${if_running:-}" ] && ! systemctl is-active --quiet kubelet; then
	result '{"active":false}'
else
	restart_kubelet
	result '{"active":true}'
fi
