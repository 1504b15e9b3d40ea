# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move everything in server/db to $keep/old, and save the key files.
# Variables: data, unit, keep, data_dir.
keep_dir
if [ ! -f "$keep/installed" ]; then
	[ -f "$keep/new" ] || give_up restore_nothing_rebuilt "$keep/new does not exist"
	stop_again
	save_keys
	move_database "$data_dir" "$keep/old"
	sync
fi
kept=""
[ ! -d "$keep/old" ] || kept=$keep/old
result "{\"kept\":\"$kept\"}"
