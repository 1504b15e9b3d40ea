# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Make sure that the old etcd is no longer running here.
# Variables: product, data_dir, limit_s.
kill_etcd
result '{"ready":true}'
