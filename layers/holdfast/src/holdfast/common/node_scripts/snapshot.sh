# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Save a snapshot of this node's etcd, check it, and upload it in compressed parts to presigned URLs.
# Needs common.sh, containers.sh and sending.sh.
#
# Variables: those of sending.sh, how (container, host, file), host_data_dir, data_dir, ca, cert, key_file, file. All
# files are in ./work, except the one that etcdctl writes inside its container.
saved="" container_saved="" saving=0

clean() {
	trap '' TERM INT HUP
	# A signal stops the runtime's client, but not the process that it started in the container.
	if [ $saving -eq 1 ] && [ -n "$container_saved" ]; then
		# shellcheck disable=SC2013 # paths in /proc have no spaces
		for each in $(grep -lzxF -- "$container_saved" /proc/[0-9]*/cmdline 2>/dev/null); do
			each=${each#/proc/}
			[ "${each%/*}" = $$ ] || kill "${each%/*}" 2>/dev/null
		done
	fi
	# shellcheck disable=SC2086 # split into pids on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	[ -z "$saved" ] || rm -f -- "$saved" "$saved.part"
	remove_work
}

enough_space() {
	wanted=$((expected_bytes * 2))
	find_space .
	[ "$free" -ge $wanted ] ||
		give_up node_disk_short "$PWD has $free bytes free; a snapshot of $expected_bytes bytes needs $wanted"
	[ "$how" = container ] || return 0
	here=$device
	find_space "$host_data_dir"
	[ "$device" = "$here" ] || [ "$free" -ge "$expected_bytes" ] ||
		give_up node_disk_short "$host_data_dir has $free bytes free; the snapshot ($expected_bytes bytes) is written there first"
}

record_leftovers() { # record the paths before creating them
	case $how in
	file) saved=$file ;;
	host) saved=$PWD/work/saved.db ;;
	container)
		saved=$host_data_dir/holdfast-${PWD##*/}.db
		container_saved=$data_dir/${saved##*/}
		;;
	esac
	printf '%s\n' "$saved" "$saved.part" >leftovers || give_up node_disk_full "cannot write to $PWD"
}

sweep() { # remove leftovers of crashed runs; no active run is this old, because leases expire after two hours
	[ "$how" = host ] ||
		find "$host_data_dir" -maxdepth 1 -type f -name 'holdfast-*.db*' -mmin +150 -exec rm -f -- {} + 2>/dev/null
}

save() { # save the snapshot as work/snapshot.db
	if [ "$how" != file ]; then
		saving=1
		run_etcdctl snapshot save "${container_saved:-$saved}" >work/tool 2>&1
		status=$?
		saving=0
		cat work/tool
		[ $status -eq 0 ] || failed $status work/tool node_snapshot_failed "etcdctl snapshot save"
	fi
	[ -s "$saved" ] || give_up node_snapshot_empty "etcdctl succeeded, but $saved is missing or empty"
	mv -- "$saved" work/snapshot.db 2>work/tool || failed $? work/tool node_disk_full "moving the snapshot out of $saved"
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
record_leftovers
need curl sha256sum awk sed od df dd tail head mkfifo mv
[ "$how" != host ] || need etcdctl
prepare_work_dir
sweep
enough_space
fetch_plan
[ "$how" != container ] || choose_container
[ "$how" = file ] || check_member
save
send_snapshot
member=""
[ -z "$member_id" ] || [ "$how" = file ] || member=$(printf %x "$member_id")
report_snapshot "$member"
