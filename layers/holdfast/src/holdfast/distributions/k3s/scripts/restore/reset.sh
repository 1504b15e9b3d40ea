# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Restore the snapshot as a one-member cluster with --cluster-reset, under a timeout. The command exits when done. It
# reads the token from a file, so that ps does not show it.
# Variables: product, data, unit, new, keep, data_dir, limit_s.
SUCCESS_TEXT="restart without --cluster-reset flag" # the rest of the output, and the exit code, vary by release
keep_dir
if [ ! -f "$keep/reset.done" ]; then
	[ -f "$keep/snapshot.db" ] || give_up restore_snapshot_missing "$keep/snapshot.db does not exist"
	kill_etcd
	# Clear what an interrupted attempt left: a flag that blocks the next reset, and a partial member.
	rm -f "$data/server/db/reset-flag"
	[ ! -e "$data_dir/member" ] || move "$data_dir/member" "$keep/broken-$(date +%s)"
	mkdir -p "$data_dir" && chmod 700 "$data_dir"
	cd "$keep" || give_up restore_tool_failed "cannot enter $keep" # compressed snapshots are unpacked here
	# Clear --server: a reset fails if it is set, and behind a load balancer it is set on every server.
	run_with_progress "$keep/reset.log" run_server --cluster-reset "--cluster-reset-restore-path=$keep/snapshot.db" --server= \
		--etcd-s3=false --etcd-disable-snapshots=false "--data-dir=$data" "--token-file=$(server_token)" </dev/null
	ended=$?
	if ! grep -q "$SUCCESS_TEXT" "$keep/reset.log"; then
		why=$(last_fatal "$keep/reset.log")
		case $why in
		*'encrypted with different token'*) give_up snapshot_token_unfit "$product server --cluster-reset: $why" ;;
		esac
		[ $ended -ne 124 ] || give_up server_reset_failed "$product server --cluster-reset timed out after $limit_s s: $why"
		give_up server_reset_failed "$product server --cluster-reset exited with code $ended: $why"
	fi
	# Files written outside the service may have the wrong SELinux labels.
	[ ! -e /sys/fs/selinux/enforce ] || [ -z "$(command -v restorecon)" ] || restorecon -R "$data/server"
	: >"$keep/reset.done" || give_up restore_disk_full "cannot write to $keep"
fi
result '{"ready":true}'
