# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Enable etcd's systemd unit at boot, and give its user the data directory. Also start the etcd for events, if there is
# one, because the API server needs it. That etcd is not backed up, so on new hosts it starts as a new, empty cluster.
# Variables: unit, data_dir, events_unit (or empty), events_dir, events_files (lines of paths that are not edited yet).
true # library: events
enable_unit() { # UNIT DATA-DIRECTORY
	output=$(systemctl enable "$1" 2>&1) || stopped_by restore_unit_failed "systemctl enable $1" "$output"
	user=$(systemctl cat "$1" | sed -n 's/^User=//p' | tail -n 1)
	case $user in '' | root | 0) return ;; esac
	output=$({
		owner=$(id -u "$user"):$(id -g "$user") && (umask 022 && mkdir -p "${2%/*}") && (umask 077 && mkdir -p "$2") &&
			chown "$owner" "$2/" || exit 1
		[ ! -d "$2/member" ] || chown -R "$owner" "$2/member"
	} 2>&1) || stopped_by restore_tool_failed "giving $2 to $user, the user of $1" "$output"
}
enable_unit "$unit" "$data_dir"
if [ -n "$events_unit" ]; then
	enable_unit "$events_unit" "$events_dir"
	[ -z "$events_files" ] || start_events_unit_empty
	reload_units
	output=$(systemctl start --no-block "$events_unit" 2>&1) ||
		stopped_by restore_unit_failed "systemctl start $events_unit" "$output"
fi
result "{\"unit\":\"$unit\"}"
