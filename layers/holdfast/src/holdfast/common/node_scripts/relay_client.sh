# shellcheck shell=sh disable=SC2034 # the caller reads the variables
# Precedes a step's script if Holdfast carries out its requests (adapters/transports/relay.py). It replaces curl in common.sh and
# download.sh, and reports failures with curl's exit codes.
#
# A request is a folder below the step's own, which only root can enter. relay_server.sh answers it:
#   request   "SIZE MD5 URL", with - for what does not apply; the server renames it to claim it
#   upload    a link to the file to send
#   body      a pipe for the response
#   beat      changes while bytes are moving
#   status    the HTTP status, or "lost"
relay_dir=$PWD/relay
: "${relay_stall_s:=75}"

relayed_request() { # URL NAME CURL-CONFIG: as `request` in common.sh
	http=$(relay_transfer "$1" "$3" 3>&1 >"$2.answer" 2>"$2.error")
	http=${http:-000 23}
	curl_code=${http#* } http=${http% *}
}

relay_submit() { # URL CURL-CONFIG
	upload="" size=- md5=-
	while IFS= read -r line; do
		line=${line%\"}
		case $line in
		'upload-file = "'*) upload=${line#*\"} ;;
		'header = "Content-MD5: '*) md5=${line##* } ;;
		esac
	done <<-END
		$2
	END
	if [ -n "$upload" ]; then
		case $upload in /*) ;; *) upload=$PWD/$upload ;; esac
		size=$(wc -c <"$upload") && size=$((size)) && ln -s "$upload" "$job/upload" || return
	fi
	printf '%s %s %s\n' "$size" "$md5" "$1" >"$job/new" && mv "$job/new" "$job/request"
}

relay_await() { # set $status, which stays empty if nothing moves for $relay_stall_s
	status="" seen=none
	until { read -r status <"$job/status"; } 2>/dev/null; do
		beat="" watched=$job
		[ ! -f "$job/request" ] || watched=$relay_dir # it is queued, perhaps behind a slow request
		{ read -r beat <"$watched/beat"; } 2>/dev/null
		IFS=. read -r now _ </proc/uptime
		[ "$beat" = "$seen" ] || seen=$beat since=$now
		[ $((now - since)) -lt "$relay_stall_s" ] || return
		sleep 0.03 2>/dev/null || sleep 1
	done
}

relay_transfer() ( # URL CURL-CONFIG: print the response's body, and "STATUS CODE" to descriptor 3
	finish() { # STATUS CODE [MESSAGE]
		[ $# -lt 3 ] || echo "curl: $3" >&2
		[ -z "$job" ] || rm -rf "$job"
		echo "$1 $2" >&3
		exit
	}
	job=""
	{ mkdir -p "$relay_dir" && job=$(mktemp -d "$relay_dir/XXXXXX") && mkfifo "$job/body"; } || finish 000 23
	# Opening both ends first never blocks. Descriptor 8 keeps cat reading until the server has finished.
	# shellcheck disable=SC2094 # it is a pipe
	exec 6<>"$job/body" 7<"$job/body" 8>"$job/body" 6<&-
	cat <&7 3>&- 7<&- 8>&- &
	reader=$!
	exec 7<&-
	relay_submit "$1" "$2" || finish 000 26
	relay_await
	exec 8>&-
	if [ -z "$status" ]; then
		kill "$reader"
		finish 000 28 "the connection to Holdfast carried nothing for $relay_stall_s s"
	fi
	wait "$reader" || finish 000 23
	[ "$status" != lost ] || finish 000 56 "the connection to Holdfast was lost"
	finish "$status" 0
)
