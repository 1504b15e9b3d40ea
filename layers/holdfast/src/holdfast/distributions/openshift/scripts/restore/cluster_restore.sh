# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Run the vendor's cluster-restore.sh on the downloaded snapshot and archive. It needs a timeout, because it waits
# forever for containers to stop. First move aside the old data from an earlier run, which the script would delete. From
# 4.22 on, its success line is followed by manual instructions, which the next steps carry out.
# Variables: stage, snapshot (a file name), bundle (a file name), sha256, keep, backup_dir, success (the line that the
# script prints on success), node_name, limit_s.
need_keep
kept=""
if [ ! -f "$keep/cluster-restore.done" ]; then
	need_one_pair
	snapshot_is "$stage/$snapshot" "$sha256" ||
		give_up restore_snapshot_differs "$stage/$snapshot does not have the SHA-256 $sha256"
	need_whole_archive
	save_earlier
	take_cluster_proxy
	unset ETCD_RESTORE_SKIP_MOVE_CP_STATIC_PODS ETCD_ETCDCTL_RESTORE ETCD_ETCDCTL_RESTORE_ENABLE_BUMP
	run_vendor cluster-restore.sh "$stage"
	grep -qF -- "$success" "$keep/cluster-restore.sh.log" ||
		give_up openshift_script_failed "cluster-restore.sh exited with 0 but did not print '$success': $(tail -n 3 "$keep/cluster-restore.sh.log" | tr '\n' ' ')"
	[ -f "$manifests/etcd-pod.yaml" ] || give_up openshift_script_failed "cluster-restore.sh left no $manifests/etcd-pod.yaml"
	: >"$keep/cluster-restore.done" || give_up restore_disk_full "cannot write to $keep"
fi
[ ! -e "$backup_dir/member" ] || kept=$backup_dir/member
result "{\"script\":\"cluster-restore.sh\",\"kept\":\"$kept\",\"words\":[$(sed "/$success/q" "$keep/cluster-restore.sh.log" | last_lines -)]}"
