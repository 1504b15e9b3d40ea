# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Start K3s, and wait until it runs on the restored database. With cluster-init, it copies the database into an etcd and
# renames the file.
# Variables: unit, data_dir, limit_s.
server_is_ready() {
	systemctl is-active --quiet "$unit" && { ! database_is_closed || [ -f "$data_dir/state.db.migrated" ]; }
}
output=$(systemctl start --no-block "$unit" 2>&1) || stopped_by restore_unit_failed "systemctl start $unit" "$output"
if ! wait_for server_is_ready; then
	why=$(journalctl -u "$unit" -n 300 --no-pager -o cat 2>/dev/null | last_fatal)
	give_up restore_unit_failed "$unit is not running on $data_dir/state.db after $limit_s s${why:+; its log: $why}"
fi
result '{"ready":true}'
