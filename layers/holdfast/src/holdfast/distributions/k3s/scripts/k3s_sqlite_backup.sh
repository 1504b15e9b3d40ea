# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the caller and k3s_token.sh
# Copy the SQLite database in one transaction, check the server token, and upload the copy like an etcd snapshot: with
# its SHA-256 appended. A plain file copy would be inconsistent, because K3s keeps writing to the file and to its WAL.
# Needs common.sh, functions/k3s.sh, k3s_sqlite.sh, k3s_token.sh and sending.sh.
#
# Variables: those of sending.sh, data.
database=$data/server/db/state.db
token_file=$data/server/token

clean() {
	trap '' TERM INT HUP
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	remove_work
}

ask() { # FILE SQL WHAT: set $answer
	answer=$(query "$1" "$2" 2>work/tool 9>&-) && return
	status=$?
	! grep -q 'disk is full' work/tool || give_up node_disk_full "$3: $(free_bytes .) bytes are free in $PWD"
	failed $status work/tool sqlite_backup_failed "$3"
}

in_copy() { # NAME: whether the key exists; its old rows remain until the next compaction
	ask "$copy" "SELECT deleted FROM kine WHERE name = '$1' ORDER BY id DESC LIMIT 1" "reading the copy of $database"
	[ "$answer" = 0 ]
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed od df dd tail head mkfifo
choose_sqlite || give_up node_tool_missing "$sqlite_problem"
prepare_work_dir
copy=$PWD/work/snapshot.db
[ "$(free_bytes .)" -ge $((expected_bytes * 2)) ] ||
	give_up node_disk_short "$(free_bytes .) bytes are free in $PWD; the backup needs twice the database's $expected_bytes bytes"
fetch_plan
say "copying the database"
ask "$database" "VACUUM INTO 'work/snapshot.db'" "VACUUM INTO on $database"
check_token in_copy
ask "$copy" "SELECT MAX(id), (SELECT IFNULL(MAX(prev_revision), 0) FROM kine WHERE name = 'compact_rev_key') FROM kine" \
	"reading the copy of $database"
revisions=$answer
trailer=$(sha256 <"$copy")
hex_to_bytes "$trailer" >>"$copy" || give_up node_disk_full "cannot write to $PWD"
send_snapshot
report_snapshot "" ",\"sqlite\":{\"revision\":${revisions%|*},\"compact_revision\":${revisions#*|}}"
