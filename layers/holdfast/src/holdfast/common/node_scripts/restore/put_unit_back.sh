# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Undo stop_unit: start the unit if it was running. On a new machine, it would found an empty cluster. If it stays
# inactive, that is reported, but is not an error: it may have been crashing before.
# Variables: unit, limit_s. Without run_id, as in plans of earlier releases, it always starts the unit.
back="" down=""
if [ -z "${run_id:-}" ] || [ -e "${root:-}/run/holdfast-$run_id.$unit" ]; then
	output=$(systemctl start --no-block "$unit" 2>&1) || stopped_by restore_unit_failed "systemctl start $unit" "$output"
	back="\"$unit\""
	wait_for systemctl is-active --quiet "$unit" || down=$back
fi
result "{\"back\":[$back],\"down\":[$down]}"
