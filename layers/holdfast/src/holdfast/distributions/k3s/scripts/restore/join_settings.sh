# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Add or remove the settings with which this server joins a healthy one. Without them, the server that initialized the
# cluster would start a new, empty one.
# Variables: data, config (the configuration file), join_url (empty to remove the settings).
drop_in=$config.d/zz-holdfast-join.yaml
if [ -z "$join_url" ]; then
	rm -f "$drop_in" || give_up restore_tool_failed "cannot remove $drop_in"
	rmdir "$config.d" 2>/dev/null
else
	[ -s "$data/server/token" ] || give_up server_token_missing "$data/server/token does not exist"
	{ mkdir -p "$config.d" && printf 'server: "%s"\ntoken-file: "%s"\n' "$join_url" "$data/server/token" >"$drop_in"; } ||
		give_up restore_disk_full "cannot write to $drop_in"
fi
sync
result '{"ready":true}'
