# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Shared snapshot functions: check the member, verify work/snapshot.db, and upload it in compressed parts to presigned
# URLs. Load after common.sh and containers.sh, and before the script that takes the snapshot.
#
# Variables: etcd_name, endpoint, member_id (decimal; empty to skip the check), expected_bytes, part_bytes; secret:
# plan_url, which points to a list of upload URLs. Line N is the URL of part N, and the last line, "renew URL", points
# to a refreshed list. Anyone with write access to the bucket could alter the list, so every URL must start with
# $only_below.
FRAME=4194304 BLOCK=131072
MAX_MD5S=400 # more would not fit into Systems Manager's output
started=$(date +%s)
jobs="" parts=0

progress() { # DONE TOTAL
	echo "$1 $2" >work/progress && mv work/progress progress
}

check_listed_url() { # URL: reject it unless it stays within this cluster's objects after curl normalizes it
	check_url "$1"
	case ${1%%\?*} in
	*/../* | */./* | *%2[eE]*) ;;
	"${only_below:-}"*) return ;;
	esac
	give_up upload_plan_invalid "the list of upload URLs points to an unexpected location on $(host_of "$1")"
}

fetch_plan() {
	check_url "$plan_url"
	exchange "$plan_url" work/plan "" "the list of upload URLs"
	plan_lines=$(grep -c '^http' work/plan.answer)
	[ "$plan_lines" -ge 1 ] || give_up upload_plan_invalid "the list of upload URLs is empty"
	mv work/plan.answer work/urls
	renew 9>&- >/dev/null 2>&1 &
	jobs="$jobs $!"
}

renew() { # URLs expire within minutes, so keep fetching the list, which Holdfast refreshes on each poll
	sleep_pid=""
	trap '[ -z "$sleep_pid" ] || kill "$sleep_pid"; exit' TERM
	while :; do
		sleep "$renew_pause_s" &
		sleep_pid=$!
		wait $sleep_pid
		url=$(sed -n 's/^renew //p' work/urls)
		(check_listed_url "$url") 9>/dev/null || return
		request "$url" work/renewed ""
		# Ignore an incomplete list: the next fetch may succeed.
		[ "$curl_code:$http" = 0:200 ] && [ "$(grep -c '^http' work/renewed.answer)" -eq "$plan_lines" ] &&
			mv work/renewed.answer work/urls
	done
}

choose_container() {
	find_container "$etcd_name" 2>work/tool
	case $? in
	1) give_up node_tool_missing "none of crictl, ctr and docker is on the node's PATH" ;;
	2) give_up node_etcd_not_running "no running container is named $etcd_name$(error_line work/tool | sed 's/^./: &/')" ;;
	3) give_up node_tool_failed "etcdctl cannot be run in the container $etcd_name: $(error_line work/tool)" ;;
	esac
}

check_member() {
	[ -n "$member_id" ] || return 0
	run_etcdctl endpoint status -w json >work/status 2>work/tool ||
		failed $? work/tool node_snapshot_failed "etcdctl endpoint status"
	found=$(sed -n 's/.*"member_\{0,1\}[Ii][Dd]" *: *"\{0,1\}\([0-9][0-9]*\).*/\1/p' work/status | head -n 1)
	[ -n "$found" ] || give_up node_snapshot_failed "etcdctl endpoint status returned no member id"
	[ "$found" = "$member_id" ] ||
		give_up etcd_member_moved "$endpoint is member $(printf %x "$found"), but the plan chose $(printf %x "$member_id")"
}

read_body() { # print the snapshot without its 32-byte trailer; uses dd, because `head -c` is slow in some shells
	dd bs=$BLOCK count=$((body / BLOCK)) 2>/dev/null
	dd bs=512 count=$((body % BLOCK / 512)) 2>/dev/null
}

check_size() {
	raw_size=$(size_of work/snapshot.db)
	body=$((raw_size - 32))
	if [ $body -le 0 ] || [ $((body % 512)) -ne 0 ]; then
		give_up node_snapshot_damaged "the snapshot is truncated: it has $raw_size bytes and no hash trailer"
	fi
	read_body <work/snapshot.db | sha256 >work/body.sha256 &
	body_job=$! jobs="$jobs $!"
}

check_hash() {
	wait "$body_job"
	read -r sha256 <work/body.sha256
	tail -c 32 work/snapshot.db >work/trailer 2>work/tool || failed $? work/tool node_tool_failed "reading the snapshot's end"
	trailer=$(od -An -v -t x1 <work/trailer | tr -d ' \n')
	[ -n "$sha256" ] || give_up node_tool_failed "sha256sum produced no output"
	[ "$sha256" = "$trailer" ] ||
		give_up node_snapshot_damaged "the snapshot's hash is $sha256, but the hash in its trailer is $trailer"
}

wait_for_part() { # PART: wait for its upload, and exit with its error if it failed
	eval "wait \"\$upload_$(($1 % 2))\"" || {
		cat "work/failure.$1" >&9
		[ -s "work/failure.$1" ] || give_up node_tool_failed "the upload of part $1 was killed"
		exit 1
	}
	rm -f "work/failure.$1"
}

send_part() { # BYTES: upload that much of work/pending in the background, at most two parts at a time
	parts=$((parts + 1))
	[ $parts -le "$plan_lines" ] ||
		give_up upload_too_large "the snapshot needs more than the $plan_lines parts that it has URLs for"
	[ $parts -le 2 ] || wait_for_part $((parts - 2))
	{
		head -c "$1" work/pending >"work/part.$parts" &&
			tail -c "+$(($1 + 1))" work/pending >work/rest &&
			mv work/rest work/pending && cat "work/part.$parts" >&4
	} 2>work/tool || failed $? work/tool node_tool_failed "writing part $parts"
	pending_bytes=$((pending_bytes - $1))
	url=$(sed -n "$parts{p;q;}" work/urls)
	check_listed_url "$url"
	{
		send "work/part.$parts" "$url" "part $parts"
		echo "$parts:${md5:-}" >>work/md5s || :
	} 9>"work/failure.$parts" 3<&- 4>&- &
	eval "upload_$((parts % 2))=$!"
	jobs="$jobs $!"
}

send_full_parts() { # account for bytes appended to work/pending, and send full parts; sets $length
	now=$(size_of work/pending)
	length=$((now - pending_bytes))
	pending_bytes=$now size=$((size + length))
	while [ "$pending_bytes" -ge "$part_bytes" ]; do send_part "$part_bytes"; done
}

octal() { # WIDTH NUMBER: print NUMBER as WIDTH little-endian bytes, in printf's octal escapes
	left=$1 number=$2
	while [ "$left" -gt 0 ]; do
		printf '\\%03o' $((number & 255))
		number=$((number >> 8)) left=$((left - 1))
	done
}

seek_table() { # print the frame sizes and a footer (see formats/snapshot); decompressors skip this table
	length=$((frames * 8 + 9))
	if [ "$compression" = zstd ]; then
		{ octal 4 407710302 && octal 4 $length; } >work/before # 0x184D2A5E
		: >work/after
	else
		[ $length -le 65531 ] || give_up upload_too_large "the snapshot has too many frames for gzip ($frames); install zstd"
		{ printf '\\037\\213\\010\\004\\000\\000\\000\\000\\000\\377' && octal 2 $((length + 4)) &&
			printf HF && octal 2 $length; } >work/before
		printf '\\003\\000\\000\\000\\000\\000\\000\\000\\000\\000' >work/after
	fi
	{ octal 4 "$frames" && octal 1 0 && octal 4 2408770225; } >work/footer # 0x8F92EAB1
	for each in before entries footer after; do
		# shellcheck disable=SC2059 # the format is octal escapes
		while IFS= read -r line || [ -n "$line" ]; do printf "$line"; done <work/$each
	done
}

compress() { # compress the snapshot, uploading each part as soon as it is full
	mkfifo work/object || give_up node_tool_failed "mkfifo"
	# Hold the pipe open read-write only while opening its two ends. Otherwise each open would block, and in some shells
	# an exiting child interrupts it, which kills the script. A writer that is also a reader would never get SIGPIPE.
	# shellcheck disable=SC2094 # it is a pipe
	exec 3<>work/object 4>work/object 5<work/object
	exec 3<work/snapshot.db
	(exec <&5 3<&- 4>&- 5<&- && sha256) >work/object.sha256 &
	object_job=$! jobs="$jobs $!"
	exec 5<&-
	: >work/pending
	: >work/entries
	: >work/md5s
	raw=0 size=0 pending_bytes=0 frames=0
	while [ $raw -lt "$raw_size" ]; do
		step=$((raw_size - raw))
		[ $step -le $FRAME ] || step=$FRAME
		{ dd bs=$BLOCK count=$((FRAME / BLOCK)) 2>/dev/null | compress_stream; } <&3 >>work/pending 2>work/tool ||
			failed $? work/tool node_tool_failed "$compression"
		send_full_parts
		{ octal 4 "$length" && octal 4 $step && echo; } >>work/entries || give_up node_disk_full "cannot write to $PWD"
		raw=$((raw + step)) frames=$((frames + 1))
		[ $((frames % 8)) -ne 0 ] || progress $raw "$raw_size"
	done
	[ "$(dd bs=1 count=1 <&3 2>/dev/null | wc -c)" -eq 0 ] || give_up node_tool_failed "dd read fewer bytes than requested"
	seek_table >>work/pending || give_up node_disk_full "cannot write to $PWD"
	send_full_parts
	[ "$pending_bytes" -eq 0 ] || send_part "$pending_bytes"
	exec 3<&- 4>&-
}

send_snapshot() { # sets sha256, object_sha256 and size; the database is checked while it is sent
	check_size
	progress 0 "$raw_size"
	compress
	check_hash
	[ $parts -lt 2 ] || wait_for_part $((parts - 1))
	wait_for_part $parts
	wait $object_job
	read -r object_sha256 <work/object.sha256
	[ -n "$object_sha256" ] || give_up node_tool_failed "sha256sum produced no output"
	progress "$raw_size" "$raw_size"
}

report_snapshot() { # MEMBER [MORE JSON]: MEMBER is the member id in hexadecimal, or empty
	md5s=""
	[ "$parts" -gt $MAX_MD5S ] || md5s=$(tr -d ' -' <work/md5s | tr '\n' ' ')
	result "$(printf '{"member_id":"%s","compression":"%s","raw_size":%s,"sha256":"%s","size":%s,"object_sha256":"%s",' \
		"$1" "$compression" "$raw_size" "$sha256" "$size" "$object_sha256")$(printf \
		'"parts":%s,"part_md5s":"%s","started":%s,"finished":%s%s,"warnings":[%s]}' \
		"$parts" "$md5s" "$started" "$(date +%s)" "${2:-}" "$warnings")"
}
