# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Make sure that no process has the old database open: SQLite, or an etcd that the server has moved to.
# Variables: data_dir, limit_s.
wait_for database_is_closed || need_closed_database
data_dir=$data_dir/etcd
wait_for is_free || not_in_use
result '{"ready":true}'
