# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Remove the restore's temporary files: the snapshot, unused new data, and the unpacked bundle.
# Variables: keep, data_dir.
rm -rf "$keep.prepared" # still there if the data directory was mounted after the preparation
keep_dir
close_image
removed=false
# Keep the list of added files while put_files_back may still need it.
set --
[ -d "$keep/old-files" ] || set -- "$keep/brought"
for each in "$keep"/snapshot.db* "$keep"/new "$keep"/new.* "$keep"/files "$keep"/files.* "$keep/old-files.new" "$@"; do
	[ ! -e "$each" ] || removed=true
	output=$(rm -rf "$each" 2>&1) || stopped_by restore_tool_failed "removing $each" "$output"
done
rmdir "$keep" 2>/dev/null
result "{\"removed\":$removed}"
