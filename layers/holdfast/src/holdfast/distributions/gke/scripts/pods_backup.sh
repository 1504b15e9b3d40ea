# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Save a snapshot of a member that runs as a pod in the admin cluster, and upload it in compressed parts to presigned
# URLs. Needs common.sh, containers.sh and sending.sh.
#
# Variables: those of sending.sh and of containers.sh, expected_bytes.
saved=""

clean() {
	trap '' TERM INT HUP
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	[ -z "$saved" ] || inside rm -f "$saved" "$saved.part" </dev/null
	remove_work
}

save() { # save to the container's /tmp, as Google documents, then copy to work/snapshot.db
	inside sh -c 'rm -f /tmp/holdfast-*.db*' </dev/null # leftovers of crashed runs
	saved=/tmp/holdfast-$$.db
	run_etcdctl snapshot save "$saved" >work/tool 2>&1 </dev/null
	status=$?
	cat work/tool
	[ $status -eq 0 ] || failed $status work/tool node_snapshot_failed "etcdctl snapshot save"
	inside cat "$saved" >work/snapshot.db 2>work/tool </dev/null || failed $? work/tool node_tool_failed "reading $saved in $container"
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need kubectl curl sha256sum awk sed od df dd tail head mkfifo mv
prepare_work_dir
here=$(free_bytes .)
[ "$here" -ge $((expected_bytes * 2)) ] ||
	give_up node_disk_short "$PWD has $here bytes free; a snapshot of $expected_bytes bytes needs $((expected_bytes * 2))"
fetch_plan
choose_container
check_member
save
send_snapshot
report_snapshot "$(printf %x "$member_id")"
