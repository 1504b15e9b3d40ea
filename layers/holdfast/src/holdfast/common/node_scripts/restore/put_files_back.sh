# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Undo swap_files: remove the files and folders that it added, and restore those that it replaced. Then delete the saved
# copies, which may contain keys.
# Variables: keep, data_dir, aside, pods (lines "CONTAINER MANIFEST").
keep_dir
current_path() { # PLACE: print the file's current path; a manifest may already have been moved back from $aside
	moved=$(printf '%s\n' "$pods" | while read -r container path; do
		[ "$1" != "$aside/${path##*/}" ] || [ -e "$1" ] || [ ! -e "$path" ] || printf '%s\n' "$path"
	done)
	printf '%s\n' "${moved:-$1}"
}
back=0
if [ -d "$keep/old-files" ]; then
	# Remove first, to free space on a full disk. Folders end with /, and sort after their contents.
	[ ! -f "$keep/brought" ] || LC_ALL=C sort -r "$keep/brought" | while IFS= read -r place; do
		place=$(current_path "$place")
		case $place in
		*/) rmdir "$place" 2>/dev/null ;;
		/*)
			[ -L "$place" ] || [ ! -d "$place" ] || continue
			output=$(rm -f "${place%/*}/.holdfast.new" "$place" 2>&1) || stopped_by restore_tool_failed "removing $place" "$output"
			;;
		esac
		true
	done || exit 1
	(cd "$keep/old-files" && find . ! -type d) | while IFS= read -r path; do
		put_file "$keep/old-files${path#.}" "$(current_path "${path#.}")"
	done || exit 1
	if [ -d "$keep/old-files/etc/systemd" ] || grep -qs ^/etc/systemd/ "$keep/brought"; then reload_units; fi
	back=$(($(find "$keep/old-files" ! -type d | wc -l)))
	sync
	output=$(rm -rf "$keep/brought" "$keep/old-files.new" "$keep/old-files" 2>&1) ||
		stopped_by restore_tool_failed "removing $keep/old-files" "$output"
fi
result "{\"files\":$back}"
