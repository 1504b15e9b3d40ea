# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move etcd's folder to $keep/old, and save the key files.
# Variables: product, data, keep, data_dir.
make_keep
if [ -e "$data_dir" ]; then
	not_in_use
	[ ! -e "$keep/old" ] || give_up restore_data_in_the_way "both $keep/old and $data_dir contain data"
	move "$data_dir" "$keep/old"
fi
save_keys
sync
kept=""
[ ! -d "$keep/old/member" ] || kept=$keep/old/member
result "{\"kept\":\"$kept\"}"
