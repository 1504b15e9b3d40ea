# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Add or remove the settings with which this server joins a healthy one. Without them, the server that initialized the
# cluster would start a new, empty one. Arguments override files, so a --server in the unit needs a drop-in of its own.
# Variables: data, unit, config (the configuration file), join_url (empty to remove the settings).
drop_in=$config.d/zz-holdfast-join.yaml
unit_drop_in=/etc/systemd/system/${unit%.service}.service.d/zz-holdfast-join.conf
joining_command() { # print the unit's ExecStart with $join_url, or nothing if its arguments cannot name a server
	systemctl cat "$unit" | awk -v url="$join_url" '
		/^[ \t]*[#;]/ { next }
		sub(/\\\r?$/, " ") { line = line $0; next }
		{ line = line $0; sub(/\r$/, "", line); if (sub(/^[ \t]*ExecStart[ \t]*=/, "", line)) command = line; line = "" }
		END {
			flag = "[ \t][\"\047]?--?(server|s)(=|[\"\047]?[ \t]+)[\"\047]?"
			for (rest = command; match(rest, flag); sub(/^[^ \t"\047]*/, "", rest)) {
				changed = changed substr(rest, 1, RSTART + RLENGTH - 1) url
				rest = substr(rest, RSTART + RLENGTH)
			}
			if (changed != "") print changed rest
			else if (command ~ /[ \t]\$[A-Za-z_]/) print command " --server " url # a variable may hold arguments
		}'
}
if [ -e "$unit_drop_in" ]; then
	rm -f "$unit_drop_in" || give_up restore_tool_failed "cannot remove $unit_drop_in"
	rmdir "${unit_drop_in%/*}" 2>/dev/null
fi
reload_units
if [ -z "$join_url" ]; then
	rm -f "$drop_in" || give_up restore_tool_failed "cannot remove $drop_in"
	rmdir "$config.d" 2>/dev/null
else
	[ -s "$data/server/token" ] || give_up server_token_missing "$data/server/token does not exist"
	{ mkdir -p "$config.d" && printf 'server: "%s"\ntoken-file: "%s"\n' "$join_url" "$data/server/token" >"$drop_in"; } ||
		give_up restore_disk_full "cannot write to $drop_in"
	command=$(joining_command)
	if [ -n "$command" ]; then # it may contain the token
		(umask 077 && mkdir -p "${unit_drop_in%/*}" && printf '[Service]\nExecStart=\nExecStart=%s\n' "$command" >"$unit_drop_in") ||
			give_up restore_disk_full "cannot write to $unit_drop_in"
		reload_units
	fi
fi
sync
result '{"ready":true}'
