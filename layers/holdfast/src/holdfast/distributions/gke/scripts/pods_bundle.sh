# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Archive the admin cluster's objects for a user cluster's control plane, including certificates and keys. Upload them
# to one presigned URL, and the public certificates to another. Needs common.sh, containers.sh and certificates.sh.
#
# Variables: those of `kube` in containers.sh, kinds; secrets: bundle_url, certificates_url.
clean() {
	trap '' TERM INT HUP
	remove_work
}

extract_certificates() { # extract each certificate in secrets.yaml to its own file
	mkdir work/values
	sed -n 's/^ *\([A-Za-z0-9._-]*\): *\(LS0tLS1CRUdJTiBDRVJ[A-Za-z0-9+\/=]*\)$/\1 \2/p' work/tree/secrets.yaml | sort -u |
		while read -r name value; do
			number=$((${number:-0} + 1))
			printf '%s\n' "$value" | from_base64 >"work/values/$number-${name%.crt}.crt" 2>/dev/null
		done
	certificates work/values | sed "s|^# work/values/[0-9]*-|# secrets/|"
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need kubectl curl sha256sum awk sed find sort tar
prepare_work_dir
check_url "$bundle_url"
check_url "$certificates_url"
mkdir work/tree || give_up node_disk_full "cannot write to $PWD"
for kind in $kinds; do
	kube get "$kind" -o yaml >"work/tree/$kind.yaml" 2>work/tool || failed $? work/tool node_tool_failed "kubectl get $kind"
done
tar -cf work/plain -C work/tree . 2>work/tool || failed $? work/tool node_tool_failed tar
(compress_stream) <work/plain >work/bundle 2>work/tool || failed $? work/tool node_tool_failed "$compression"
extract_certificates >work/certificates.pem || give_up node_disk_full "cannot write to $PWD"
files=$(find work/tree -type f | wc -l)
rm -rf work/tree work/values
size=$(size_of work/bundle)
object_sha256=$(sha256 <work/bundle)
send work/bundle "$bundle_url" "the bundle" "$put_headers"
send work/certificates.pem "$certificates_url" "the certificates" "$put_headers"
result "$(printf '{"compression":"%s","size":%s,"object_sha256":"%s","files":%s,"warnings":[%s]}' \
	"$compression" "$size" "$object_sha256" "$((files))" "$warnings")"
