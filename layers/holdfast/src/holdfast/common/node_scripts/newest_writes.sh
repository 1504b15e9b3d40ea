# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Report the keys that this member wrote last, without their values. Read-only. Needs common.sh.
# Variables: http_url, ca, cert, key_file, requests (lines, each the body of a range request).
found=$(printf '%s\n' "$requests" | while IFS= read -r request; do
	curl -q -sf -g -m 5 --noproxy '*' --cacert "$ca" --cert "$cert" --key "$key_file" -d "$request" \
		--url "$http_url/v3/kv/range" </dev/null || exit 1
	echo ,
done) || give_up node_etcd_not_running "$http_url did not list its keys"
result "{\"ranges\":[$(printf '%s' "${found%,}" | tr -d '\n')]}"
