# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Apply the planned edits. If a file has changed since they were planned, stop before any is applied.
# Variables: keep, data_dir, edits, target (bundle, node, or check to change nothing), aside, notes (lines).
true # library: edits
true # library: tree
needs_edit() { # sets $file
	if [ "$target" = bundle ]; then
		file=$(in_tree "$path")
	elif [ -n "$aside" ] && [ -e "$aside/${path##*/}" ]; then
		file=$(readlink -f "$aside/${path##*/}")
	else
		file=$(readlink -f "${root:-}$path")
	fi
	has_digest "$file" "$before" && return
	has_digest "$file" "$after" || give_up restore_file_changed "${file:-$path} has changed since its edit was planned"
	return 1
}
keep_original() {
	make_keep
	original=$keep/settings$path
	{ mkdir -p "${original%/*}" && cp -p "$file" "$original"; } || give_up restore_disk_full "cannot write to $keep"
}
apply_edit() {
	needs_edit || return 0
	[ "$target" = bundle ] || keep_original
	rewrite "$file" spliced "$file" "$splices"
	[ "$target" = bundle ] || [ -z "$(command -v restorecon)" ] || restorecon "$file"
}
keep_dir
tree=$keep/files/tree warnings=""
[ "$target" != bundle ] || [ -d "$tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
each_edit needs_edit
[ "$target" = check ] || each_edit apply_edit
[ "$target" != node ] || [ -n "$aside" ] || reload_units
while IFS= read -r note; do [ -z "$note" ] || warn "$note"; done <<END
$notes
END
result "{\"warnings\":[$warnings]}"
