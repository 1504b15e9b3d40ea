# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move etcd's folder to $keep/old. When a key file differs from the key in the database, the server replaces the file
# if it is older, but refuses to start if it is newer. So save a copy of the key files, and backdate the originals.
# Their folders cannot simply be moved, because they also hold unrelated files.
# Variables: product, data, keep, data_dir.
make_keep
if [ -e "$data_dir" ]; then
	not_in_use
	[ ! -e "$keep/old" ] || give_up restore_data_in_the_way "both $keep/old and $data_dir contain data"
	move "$data_dir" "$keep/old"
fi
for each in tls cred; do
	keys=$data/server/$each copy=$(copy_of $each)
	[ -d "$keys" ] || continue
	if [ ! -e "$copy" ]; then
		output=$({ rm -rf "$copy.new" && cp -RPp "$keys" "$copy.new" && mv "$copy.new" "$copy"; } 2>&1) ||
			stopped_by restore_tool_failed "copying $keys" "$output"
	fi
	output=$(find "$keys" -type f -exec touch -t 200001010000 {} + 2>&1)
	[ -z "$output" ] || stopped_by restore_tool_failed "backdating the files in $keys" "$output"
done
sync
kept=""
[ ! -d "$keep/old/member" ] || kept=$keep/old/member
result "{\"kept\":\"$kept\"}"
