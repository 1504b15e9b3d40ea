# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Upload an earlier step's archive (work/bundle, a gzipped tar) unchanged as the secrets bundle, then remove $folder,
# where that step kept it. Load after common.sh and certificates.sh.
#
# Secrets: bundle_url, certificates_url, presigned for one PUT each.

unpack_kept() { # ERROR-CODE: unpack the archive to work/tree for inspection; sets $files
	mkdir work/tree || give_up node_disk_full "cannot write to $PWD"
	tar -xzf work/bundle -C work/tree 2>work/tool || failed $? work/tool "$1" "unpacking the archive"
	files=$(find work/tree -type f | wc -l)
	[ "$((files))" -ge 1 ] || give_up node_bundle_empty "the archive contains no files"
}

send_kept() { # FOLDER KEYS: upload the archive. Its files belong in FOLDER; KEYS names its encryption keys, as JSON
	certificates work/tree | sed "s|^# work/tree/|# $1/|" >work/certificates.pem ||
		give_up node_disk_full "cannot write to $PWD"
	rm -rf work/tree
	size=$(size_of work/bundle)
	object_sha256=$(sha256 <work/bundle)
	send work/bundle "$bundle_url" "the bundle" "$put_headers"
	send work/certificates.pem "$certificates_url" "the certificates" "$put_headers"
	rm -rf -- "$folder"
	result "$(printf '{"compression":"gzip","size":%s,"object_sha256":"%s","files":%s,"encryption_keys":[%s],' \
		"$size" "$object_sha256" "$((files))" "$2")$(printf '"missing":[],"warnings":[%s]}' "$warnings")"
}
