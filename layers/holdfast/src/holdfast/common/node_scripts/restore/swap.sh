# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Swap the member's data by renaming; the old data goes to $keep/old. Nothing is deleted.
# Variables: keep, data_dir. If etcd does not run as root, runs_as is its user.
keep_dir
[ -d "$keep/new" ] || give_up restore_nothing_rebuilt "$keep/new does not exist"
if [ -d "$keep/new/member" ]; then
	not_in_use
	if [ -e "$data_dir/member" ]; then
		[ ! -e "$keep/old/member" ] || give_up restore_data_in_the_way "both $keep/old and $data_dir contain data"
		output=$(mkdir -p "$keep/old" 2>&1) || stopped_by restore_tool_failed "creating $keep/old" "$output"
		move "$data_dir/member" "$keep/old/member"
	fi
	output=$(umask 077 && mkdir -p "$data_dir" 2>&1) || stopped_by restore_tool_failed "creating $data_dir" "$output"
	move "$keep/new/member" "$data_dir/member"
	output=$([ -z "${runs_as:-}" ] || chown "$runs_as" "$data_dir/" 2>&1) ||
		stopped_by restore_tool_failed "setting the owner of $data_dir" "$output"
	sync
fi
[ -d "$data_dir/member" ] || give_up restore_nothing_rebuilt "neither $keep/new/member nor $data_dir/member exists"
kept=""
[ ! -d "$keep/old/member" ] || kept=$keep/old/member
result "{\"kept\":\"$kept\"}"
