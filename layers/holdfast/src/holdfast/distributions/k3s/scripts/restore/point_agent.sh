# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Replace the server's URL in an agent's settings, and restart the agent if it runs. Its pods keep running.
# Variables: unit, places (patterns of files and folders), old, url.
pattern=$(printf '%s\n' "$old" | sed 's/[.[]/\\&/g') warnings=""
# shellcheck disable=SC2086 # patterns
grep -RlsF -e "$old" $places | while IFS= read -r file; do
	sed -i "s|$pattern|$url|g" "$(readlink -f "$file")" || exit
done || give_up restore_tool_failed "cannot replace $old in the settings of $unit"
# shellcheck disable=SC2086
if grep -RqsF -e "$url" $places; then
	reload_units
	output=$(systemctl try-restart --no-block "$unit" 2>&1) || stopped_by restore_unit_failed "restarting $unit" "$output"
else
	warnings="\"$(uname -n): no usual file of $unit names $old. Set its server to $url, and restart it\""
fi
result "{\"warnings\":[$warnings]}"
