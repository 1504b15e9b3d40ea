# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Check a snapshot that the cluster took itself, and upload it in compressed parts to presigned URLs. The file is left
# unchanged. Needs common.sh and sending.sh, and the distribution's check_token if token_file is set.
#
# Variables: file, token_file (holds the server token, which must match the snapshot; or empty). See also sending.sh.

clean() {
	trap '' TERM INT HUP
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	remove_work
}

link_snapshot() { # link or copy the file to work/snapshot.db, as the server may prune it at any time
	ln -- "$file" work/snapshot.db 2>/dev/null && return
	needed=$(size_of "$file")
	[ "$(free_bytes .)" -ge $((needed * 2)) ] ||
		give_up node_disk_short "$PWD has $(free_bytes .) bytes free; copying $file needs twice its size of $needed bytes"
	cp -- "$file" work/snapshot.db 2>work/tool || failed $? work/tool node_tool_failed "copying $file"
}

unzip_snapshot() { # print the zip's first file, not the keys that RKE1 adds after it; busybox's gzip cannot read zips
	if [ "$(gzip -dc <work/snapshot.db 2>/dev/null | head -c 1 | wc -c)" -eq 1 ]; then
		gzip -dc <work/snapshot.db
	else
		unzip -p work/snapshot.db -x '*.rkestate'
	fi
}

# Use at most half the free space, because etcd may share the disk. The result's hash is checked later.
unpack() {
	max_unpacked=$(($(free_bytes .) / 2))
	unzip_snapshot 2>work/tool | head -c $max_unpacked >work/unpacked 2>work/written ||
		failed $? work/written node_disk_full "unpacking $file"
	[ -s work/unpacked ] || give_up node_snapshot_damaged "$file cannot be unpacked: $(error_line work/tool)"
	[ "$(size_of work/unpacked)" -lt $max_unpacked ] ||
		give_up node_disk_short "$PWD has $((max_unpacked * 2)) bytes free, and unpacking $file needs more than half of them"
	mv work/unpacked work/snapshot.db
}

is_zip() {
	[ "$(head -c 4 work/snapshot.db | od -An -t x1 | tr -d ' \n')" = 504b0304 ]
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed od df dd tail head mkfifo mv ln cp tr
prepare_work_dir
[ -s "$file" ] || give_up own_snapshot_gone "$file is missing or empty"
fetch_plan
link_snapshot
! is_zip || unpack
[ -z "$token_file" ] || check_token in_snapshot
send_snapshot
report_snapshot ""
