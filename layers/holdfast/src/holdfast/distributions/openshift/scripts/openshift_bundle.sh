# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Upload the archive that openshift_backup.sh kept, unchanged, to one presigned URL, and its public certificates to
# another. The archive is deleted only once it is stored, so a retry sends the same bytes. Needs common.sh,
# certificates.sh and kept.sh.
#
# Variables: kept (the key of the step that kept the archive), snapshot_sha256 (the hash of the matching snapshot);
# secrets: bundle_url, certificates_url.
COMPONENTS=/etc/kubernetes
folder=${PWD%/*}/$kept/kept

clean() {
	trap '' TERM INT HUP
	remove_work
}

copy_matching_archive() { # copy the snapshot's archive to work/bundle
	found=$(cat "$folder/database" 2>/dev/null)
	contents=${found:+the archive of another snapshot, $found}
	[ "$found" = "$snapshot_sha256" ] || give_up openshift_pair_lost \
		"$folder holds ${contents:-nothing}; expected the archive of $snapshot_sha256"
	set -- "$folder"/static_kuberesources_*.tar.gz
	[ -f "$1" ] || give_up openshift_pair_lost "the archive is no longer in $folder"
	cp -- "$1" work/bundle 2>work/tool ||
		failed $? work/tool node_disk_full "copying the archive"
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed find sort tar gzip cp
prepare_work_dir
check_url "$bundle_url"
check_url "$certificates_url"
copy_matching_archive
unpack_kept openshift_archive_damaged
keys=""
for file in work/tree/static-pod-resources/kube-apiserver-pod-*/secrets/encryption-config/encryption-config; do
	[ ! -f "$file" ] || keys=$keys${keys:+,}$(encryption_keys "$file")
done
send_kept "$COMPONENTS" "$keys"
