# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Write the SQLite database to $keep/new: the snapshot without its 32-byte trailer.
# Variables: keep, data_dir.
keep_dir
# A runbook always has the same $keep. A second restore would not save the current data and keys for the rollback.
[ ! -f "$keep/installed" ] || [ -f "$keep/new" ] || give_up restore_data_in_the_way \
	"this run has already installed its database. Continue with step start-server, or start over with 'Restoring again'"
[ -f "$keep/snapshot.db" ] || give_up restore_snapshot_missing "$keep/snapshot.db does not exist"
for each in "$data_dir"/*; do
	[ -L "$each" ] || [ ! -d "$each" ] || ! apart "$each" ||
		give_up restore_layout_unsupported "$each is a mount point, which cannot be moved aside"
done
bytes=$(($(wc -c <"$keep/snapshot.db") - 32))
output=$({
	umask 077
	{ dd bs=131072 count=$((bytes / 131072)) && dd bs=512 count=$((bytes % 131072 / 512)); } <"$keep/snapshot.db" >"$keep/new.part" &&
		sync && mv "$keep/new.part" "$keep/new"
} 2>&1) || stopped_by restore_tool_failed "writing $keep/new" "$output"
result "{\"bytes\":$bytes}"
