# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Functions for restoring K3s on SQLite. Variables: data_dir (the folder server/db), keep, unit.
database_is_closed() {
	! is_open "$data_dir/state.db"
}

need_closed_database() {
	database_is_closed || give_up restore_etcd_still_runs "a process has $data_dir/state.db open"
}

stop_again() { # a reboot during the restore starts K3s, which creates an empty database if it finds none
	output=$(systemctl stop "$unit" 2>&1) || stopped_by restore_unit_failed "systemctl stop $unit" "$output"
	need_closed_database
}

# FROM TO: move everything in FROM, which may be a mount point. An old WAL would corrupt a new state.db, and K3s prefers
# a folder etcd to SQLite. If TO already has one of the names, use a new folder: a WAL must stay with its own database.
move_database() {
	from=$1 to=$2
	set --
	for each in "$from"/*; do
		[ -e "$each" ] || [ -L "$each" ] || continue
		[ "${each##*/}" != lost+found ] || continue
		[ ! -e "$to/${each##*/}" ] || to=$to.$(date +%Y%m%d%H%M%S)
		set -- "$@" "$each"
	done
	[ $# -gt 0 ] || return 0
	output=$(mkdir -p "$to" 2>&1 && mv "$@" "$to" 2>&1) || stopped_by restore_tool_failed "moving the files in $from" "$output"
}
