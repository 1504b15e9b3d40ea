# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Stop etcd's systemd unit, and wait until it is inactive.
# Variables: unit, limit_s. With run_id, a file in /run tells put_unit_back that the unit was running.
unit_is_down() {
	case $(systemctl is-active "$unit") in inactive | failed | unknown) ;; *) return 1 ;; esac
}
if [ -n "${run_id:-}" ] && ! unit_is_down; then
	output=$(true 2>&1 >"${root:-}/run/holdfast-$run_id.$unit") || stopped_by restore_tool_failed "writing to /run" "$output"
fi
output=$(systemctl stop "$unit" 2>&1) || stopped_by restore_unit_failed "systemctl stop $unit" "$output"
wait_for unit_is_down || give_up restore_unit_failed "$unit has not stopped after $limit_s s"
result "{\"unit\":\"$unit\"}"
