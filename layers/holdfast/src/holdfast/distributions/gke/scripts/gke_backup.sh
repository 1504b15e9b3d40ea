# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Run gkectl backup, extract the database, and upload it in compressed parts to presigned URLs. The archive contains
# keys, so it stays in ./kept for a separate step, gke_bundle.sh. Needs common.sh, gkectl.sh and sending.sh.
#
# Variables: those of gkectl.sh and sending.sh, force (1 to ignore the cluster's health), keep_all (1 if gkectl supports
# --keep-all-backups).
: "${force:=}" "${keep_at:=}" "${keep_all:=}"
kept=$PWD/kept dirty="" database=""

clean() {
	trap '' TERM INT HUP
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	[ ! -f leftovers ] || rm -rf -- "$kept"
	remove_work
}

check_health() {
	say "gkectl is checking the cluster"
	if diagnose work work/health; then
		# A slow upgrade also shows as ERROR. A backup taken during an upgrade cannot be restored.
		case $(state work) in
		UPGRADING) output="an upgrade is in progress" ;;
		PROVISIONING) output="the cluster is still being created" ;;
		DELETING) output="the cluster is being deleted" ;;
		ERROR) output="an upgrade or other change is still running or has failed: see gkectl describe" ;;
		*) return 0 ;;
		esac
	else
		output=$(health_problems work/health)
	fi
	[ "$force" = 1 ] || give_up gkectl_unhealthy "gkectl diagnose does not report a healthy cluster: $output"
	dirty=1
	warn "the cluster was not healthy: $output"
}

ran_out_of_memory() { # STATUS FILE: whether gkectl was OOM-killed or failed to allocate
	[ "$1" -eq 137 ] || grep -qiE 'out of memory|cannot allocate memory' "$2"
}

save() {
	say "gkectl is backing up the cluster"
	mkdir -p "$kept" || give_up node_disk_full "cannot write to $PWD"
	set -- admin
	[ -z "$user_cluster" ] || set -- cluster --cluster-name "$user_cluster"
	# Without this flag, gkectl deletes all but three of the backups in vSphere, even those that Holdfast did not make.
	[ "$keep_all" != 1 ] || set -- "$@" --keep-all-backups
	set -- backup "$@" --backup-file "$kept/backup.tar.gz" --kubeconfig "$kubeconfig"
	run_gkectl work "$@" >work/saved 2>&1 9>&-
	status=$?
	if [ $status -ne 0 ] && ran_out_of_memory $status work/saved; then
		say "gkectl ran out of memory; retrying with --use-disk"
		run_gkectl work "$@" --use-disk >work/saved 2>&1 9>&-
		status=$?
	fi
	cat work/saved
	if [ $status -ne 0 ] || [ ! -s "$kept/backup.tar.gz" ]; then
		failed $status work/saved gkectl_failed "gkectl backup"
	fi
}

is_database() { # FILE: check bbolt's magic number and version in the first page
	[ "$(dd if="$1" bs=4 skip=4 count=2 2>/dev/null | od -An -v -t x1 | tr -d ' \n')" = edda0ced02000000 ]
}

find_database() { # identify the database by its content, because the archive's layout is undocumented
	mkdir work/tree || give_up node_disk_full "cannot write to $PWD"
	tar -xzf "$kept/backup.tar.gz" -C work/tree 2>work/tool || failed $? work/tool gkectl_failed "unpacking gkectl's archive"
	count=0
	find work/tree -type f -size +15k >work/files
	while IFS= read -r each; do
		is_database "$each" || continue
		database=$each count=$((count + 1))
	done <work/files
	[ $count -eq 1 ] || give_up gkectl_archive_without_etcd \
		"gkectl's archive has $count etcd databases among its $(wc -l <work/files) files over 15 KiB; expected one"
	mv -- "$database" work/snapshot.db
	rm -rf work/tree work/files
}

add_hash() { # append a snapshot's trailing SHA-256, which is missing if gkectl just copied the member's database file
	[ $(($(size_of work/snapshot.db) % 512)) -eq 0 ] || return 0
	warn "the database in gkectl's archive has no hash from etcd, so only damage during or after the upload can be detected"
	own=$(sha256 <work/snapshot.db)
	hex_to_bytes "$own" >>work/snapshot.db || give_up node_disk_full "cannot write to $PWD"
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
printf '%s\n' "$kept" >leftovers || give_up node_disk_full "cannot write to $PWD"
need gkectl timeout curl sha256sum awk sed od df dd tail head mkfifo mv tar gzip grep find
prepare_work_dir
fetch_plan
check_health
save
find_database
add_hash
send_snapshot
printf '%s\n' "$sha256" >"$kept/database" || give_up node_disk_full "cannot write to $PWD"
rm -f leftovers
report_snapshot "" "${dirty:+,\"possibly_dirty\":true}"
