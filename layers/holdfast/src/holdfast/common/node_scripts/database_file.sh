# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Upload a stopped member's database as a snapshot: a copy of the file, followed by its hash. The file is only read.
# If it is the folder of a write-ahead log, a tar archive of its newest files is uploaded in the same way.
# Needs common.sh and sending.sh.
#
# Variables: database_file. See also sending.sh.
MAX_LOG_FILES=12

clean() {
	trap '' TERM INT HUP
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	remove_work
}

meta_pages() { # print a hash of the file's start. Every commit rewrites one of the first two pages, of up to 64 KiB
	dd if="$database_file" bs="$BLOCK" count=1 2>/dev/null | sha256
}

copy_database() { # fails if etcd committed meanwhile, as one that keeps restarting may
	before=$(meta_pages)
	cat -- "$database_file" >work/snapshot.db 2>work/tool || failed $? work/tool node_tool_failed "copying $database_file"
	[ "$(meta_pages)" = "$before" ]
}

gather_log() { # link the log's files into work/log. Of the files that can show a lost end, only the names matter
	mkdir work/log || return
	for each in $log_files; do ln -s "$database_file/$each" work/log || return; done
	for each in "${database_file%/*}"/snap/*.snap "$database_file"/*.wal.broken; do
		[ ! -f "$each" ] || echo >"work/log/${each##*/}" || return
	done
}

list_log() {
	(cd "$database_file" && printf '%s\n' *.wal | grep -x '[0-9a-f]*-[0-9a-f]*\.wal' | tail -n $MAX_LOG_FILES)
}

archive_log() { # ATTEMPTS: a running member only appends, so the copy has all that was written before it began
	gather_log || give_up node_disk_full "cannot write to $PWD"
	(cd work/log && LC_ALL=C tar -chf ../snapshot.db -- *) 2>work/tool
	status=$?
	if [ "$1" -gt 1 ] && [ "$(list_log)" != "$log_files" ]; then # etcd has started a file, or removed its oldest
		log_files=$(list_log)
		rm -r work/log
		archive_log $(($1 - 1))
		return
	fi
	[ $status -ne 0 ] || return 0
	if [ $status -ne 1 ] || [ ! -s work/tool ] || grep -qv 'file changed as we read it' work/tool; then
		failed $status work/tool node_tool_failed "copying $database_file"
	fi
}

append_hash() {
	for byte in $(sha256 <work/snapshot.db | sed 's/../& /g'); do
		# shellcheck disable=SC2059 # the format is an octal escape
		printf "$(octal 1 $((0x$byte)))" >>work/snapshot.db || give_up node_disk_full "cannot write to $PWD"
	done
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed od df dd tail head mkfifo mv cat tr
prepare_work_dir
log_files=""
if [ -d "$database_file" ]; then
	need tar
	log_files=$(list_log)
	[ -n "$log_files" ] || give_up node_snapshot_damaged "$database_file has no log files"
	file_size=0
	for each in $log_files; do file_size=$((file_size + $(size_of "$database_file/$each"))); done
else
	[ -s "$database_file" ] || give_up node_snapshot_damaged "$database_file is missing or empty"
	file_size=$(size_of "$database_file")
	[ $((file_size % 512)) -eq 0 ] || give_up node_snapshot_damaged "$database_file is truncated: it has $file_size bytes"
fi
[ "$(free_bytes .)" -ge $((file_size * 2)) ] ||
	give_up node_disk_short "$PWD has $(free_bytes .) bytes free; copying $database_file needs twice its $file_size bytes"
fetch_plan
if [ -n "$log_files" ]; then
	archive_log 3
else
	copy_database || copy_database || copy_database ||
		give_up node_snapshot_failed "$database_file keeps changing, so etcd is running although it does not respond"
fi
append_hash
send_snapshot
report_snapshot ""
