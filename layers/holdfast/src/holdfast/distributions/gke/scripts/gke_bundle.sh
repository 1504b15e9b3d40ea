# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Upload the archive that gke_backup.sh kept, unchanged, to one presigned URL, and its public certificates to another.
# Needs common.sh, certificates.sh and kept.sh. The archive is deleted once it is stored.
#
# Variables: kept (the key of the step that kept the archive), snapshot_sha256 (the hash of the archive's database).
folder=${PWD%/*}/$kept/kept

clean() {
	trap '' TERM INT HUP
	remove_work
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed find sort tar gzip cp
prepare_work_dir
check_url "$bundle_url"
check_url "$certificates_url"
[ "$(cat "$folder/database" 2>/dev/null)" = "$snapshot_sha256" ] ||
	give_up gkectl_failed "$folder no longer has the archive of the snapshot $snapshot_sha256"
cp -- "$folder/backup.tar.gz" work/bundle 2>work/tool || failed $? work/tool node_disk_full "copying the archive"
unpack_kept gkectl_failed
send_kept "" ""
