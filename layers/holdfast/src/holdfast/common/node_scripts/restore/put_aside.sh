# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move the member's data to $keep/old, so that the member rejoins with no data. Nothing is deleted.
# Variables: keep, data_dir.
make_keep
if [ -e "$data_dir/member" ]; then
	check_data_layout
	not_in_use
	[ ! -e "$keep/old/member" ] || give_up restore_data_in_the_way "both $keep/old and $data_dir contain data"
	output=$(mkdir -p "$keep/old" 2>&1) || stopped_by restore_tool_failed "creating $keep/old" "$output"
	move "$data_dir/member" "$keep/old/member"
	sync
fi
kept=""
[ ! -d "$keep/old/member" ] || kept=$keep/old/member
result "{\"kept\":\"$kept\"}"
