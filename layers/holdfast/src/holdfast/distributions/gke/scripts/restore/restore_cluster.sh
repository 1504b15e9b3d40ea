# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Reset the control-plane nodes and restore the archive with gkectl. Its output, including a new kubeconfig, stays in
# $keep/gkectl.
# Variables: keep, data_dir (empty), config (the admin cluster's configuration). See also gkectl.sh.
make_keep
if [ ! -f "$keep/gkectl/restored" ]; then
	[ -f "$keep/files/backup.tar.gz" ] || give_up restore_bundle_missing "$keep/files/backup.tar.gz does not exist"
	mkdir -p "$keep/gkectl" || give_up restore_disk_full "cannot create a directory in $keep"
	if [ -n "$user_cluster" ]; then
		set -- cluster --cluster-name "$user_cluster" --kubeconfig "$kubeconfig"
	else
		set -- admin --config "$config"
	fi
	run_with_progress "$keep/gkectl/restore.log" run_gkectl "$keep/gkectl" restore "$@" --backup-file "$keep/files/backup.tar.gz"
	ended=$?
	[ $ended -eq 0 ] ||
		give_up gkectl_restore_failed "gkectl restore exited with code $ended: $(tail -n 3 "$keep/gkectl/restore.log" | tr '\n' ' ')"
	: >"$keep/gkectl/restored" || give_up restore_disk_full "cannot write to $keep"
fi
result '{"ready":true}'
