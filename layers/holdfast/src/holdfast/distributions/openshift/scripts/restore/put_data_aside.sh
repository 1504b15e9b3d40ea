# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move all of this host's etcd data aside. The host's member will sync from the restored member.
# Variables: keep, data_dir.
old_data
not_in_use
if [ -e "$data_dir/member" ]; then
	[ ! -e "$old/member" ] || give_up restore_data_in_the_way "both $old and $data_dir contain data"
	output=$(mkdir -p "$old" 2>&1 && chmod 700 "$old" 2>&1) || stopped_by restore_tool_failed "creating $old" "$output"
	for each in "$data_dir"/*; do
		[ ! -e "$each" ] || move "$each" "$old/${each##*/}"
	done
fi
sync
kept=""
[ ! -e "$old/member" ] || kept=$old
result "{\"kept\":\"$kept\"}"
