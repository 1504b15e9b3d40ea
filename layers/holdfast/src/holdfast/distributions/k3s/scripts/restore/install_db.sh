# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Install the bundle's token, tls and cred, and then the database. The key files are backdated, so that K3s starts even
# if one differs from the key in the database. Without a bundle, K3s takes all keys from the database.
# Variables: data, unit, keep, data_dir.
keep_dir
if [ -f "$keep/new" ]; then
	stop_again
	move_database "$data_dir" "$keep/in-the-way"
	from=$keep/files/tree$data/server
	umask 077
	mkdir -p "$data_dir" || give_up restore_disk_full "cannot create $data_dir"
	[ ! -f "$from/token" ] || put_file "$from/token" "$data/server/token" "$keep/old-token"
	for each in tls cred; do
		[ -d "$from/$each" ] || continue
		output=$({ mkdir -p "$data/server/$each" && cp -RPp "$from/$each/." "$data/server/$each/"; } 2>&1) ||
			stopped_by restore_tool_failed "installing $data/server/$each" "$output"
	done
	backdate_keys
	: >"$keep/installed" || give_up restore_disk_full "cannot write to $keep"
	move "$keep/new" "$data_dir/state.db"
fi
[ -f "$keep/installed" ] || give_up restore_nothing_rebuilt "$keep/new does not exist"
[ ! -e /sys/fs/selinux/enforce ] || [ -z "$(command -v restorecon)" ] || restorecon -R "$data/server"
sync
result '{"ready":true}'
