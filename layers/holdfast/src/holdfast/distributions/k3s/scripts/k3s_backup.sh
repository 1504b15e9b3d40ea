# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the caller and k3s_token.sh
# Save a snapshot with the server's built-in command, check it, and upload it in compressed parts to presigned URLs.
# Needs common.sh, functions/k3s.sh, k3s_token.sh and sending.sh.
#
# Variables: those of sending.sh, product, data, folder (the server's snapshot directory, or empty), native_s (the
# timeout for saving), port (the supervisor's).
# Only the snapshot file proves success. In releases before April 2024, `etcd-snapshot save` writes the file itself and
# prints nothing. In later ones it sends a request to the server, and can exit with 0 without saving, or time out after
# two minutes, which also ends the server's attempt.
name=holdfast-$(cut -c 1-8 </proc/sys/kernel/random/uuid) file=""
token_file=$data/server/token
folder=${folder:-$data/server/db/snapshots}

clean() {
	trap '' TERM INT HUP
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	forget
	rm -f -- "$folder/$name"-* "$data/server/db/snapshots/$name"-*
	remove_work
}

native() { # VERB ARGUMENTS: run etcd-snapshot, ignoring the server's own S3 settings, which may be broken
	verb=$1
	shift
	# Releases that send a request to the server assume its usual port.
	if [ "$product" = k3s ] && [ "${port:-6443}" != 6443 ] && k3s etcd-snapshot save --help 2>/dev/null | grep -q etcd-server; then
		set -- "--etcd-server=https://127.0.0.1:$port" "$@"
	fi
	# The first command after an upgrade unpacks the server's programs, so it needs systemd's usual umask.
	(umask 022 && exec "$product" etcd-snapshot "$verb" "--data-dir=$data" --etcd-s3=false "$@" </dev/null)
}

forget() { # delete the snapshot from disk and from the server's list
	[ -n "$file" ] || return 0
	native delete "${file##*/}" >/dev/null 2>&1
	rm -f -- "$file"
	file=""
}

enough_space() { # the server writes the snapshot, and we write compressed parts
	native=$folder
	[ -d "$native" ] || native=$data/server/db
	here=$(free_bytes .) there=$(free_bytes "$native")
	if [ "$here" -lt "$expected_bytes" ] || [ "$there" -lt "$expected_bytes" ]; then
		give_up node_disk_short \
			"$here bytes are free in $PWD and $there in $native; the snapshot needs $expected_bytes bytes in each"
	fi
}

check_member() {
	found=$(etcd_http maintenance/status 2>work/tool | sed -n 's/.*"member_id" *: *"\{0,1\}\([0-9][0-9]*\).*/\1/p')
	[ -n "$found" ] || give_up node_etcd_not_running "cannot get etcd's status: $(error_line work/tool)"
	[ "$found" = "$member_id" ] || give_up etcd_member_moved \
		"this server has member $(printf %x "$found"), but the plan chose $(printf %x "$member_id")"
}

find_snapshot() { # set $file once the snapshot is complete; releases before April 2024 may use the default folder
	for each in "$folder/$name"-* "$data/server/db/snapshots/$name"-*; do
		case $each in *-[0-9]*[0-9]) [ ! -f "$each" ] || { file=$each && return; } ;; esac
	done
	return 1
}

save_from_etcd() { # etcd sends a line of JSON for each piece. send_snapshot notices if some are missing
	say "the server's command has timed out, so etcd saves the snapshot"
	need base64
	tls=$data/server/tls/etcd file=$data/server/db/snapshots/$name-$(date +%s)
	mkdir -p "${file%/*}"
	curl -q --silent --show-error --noproxy '*' --max-time "$native_s" --cacert "$tls/server-ca.crt" --cert "$tls/client.crt" \
		--key "$tls/client.key" --data '{}' "$(etcd_url)/v3/maintenance/snapshot" 2>work/native |
		awk -F '"blob":"' 'NF > 1 { sub(/".*/, "", $2); print $2 }' | base64 -d >"$file" 2>>work/native
	[ -s "$file" ] || failed 1 work/native native_snapshot_failed "saving from etcd"
}

save() {
	run_with_progress work/native native save --name "$name" --etcd-snapshot-compress=false
	status=$?
	cat work/native
	if find_snapshot; then
		: # the file exists, so the save succeeded regardless of the command's output
	elif grep -q 'already in progress' work/native; then
		give_up native_snapshot_busy "the server is saving another snapshot"
	elif grep -q 'deadline exceeded' work/native; then
		save_from_etcd
	elif [ $status -eq 0 ]; then
		give_up native_snapshot_missing \
			"$product etcd-snapshot save exited with 0, but $name is not in $folder: check the server's log"
	else
		failed $status work/native native_snapshot_failed "$product etcd-snapshot save"
	fi
	printf '%s\n' "$file" >leftovers || give_up node_disk_full "cannot write to $PWD"
	[ -s "$file" ] || give_up node_snapshot_empty "$file is empty"
	ln -s -- "$file" work/snapshot.db
	# Remove leftovers of crashed runs. No active run is this old: leases expire after two hours.
	find "${file%/*}" -maxdepth 1 -type f -name 'holdfast-*' -mmin +150 -exec rm -f -- {} + 2>/dev/null
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed od df dd tail head mkfifo ln "$product"
prepare_work_dir
enough_space
fetch_plan
check_member
check_token in_etcd
save
send_snapshot
forget
report_snapshot "$(printf %x "$member_id")"
