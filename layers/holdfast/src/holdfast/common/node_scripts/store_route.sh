# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Ask each store once for an object that does not exist, and report how it answered. Needs common.sh.
# Secrets: snapshots_url, and secrets_url if the node uploads a secrets bundle.
need curl
load_proxy_settings
answers=""
for url in "$snapshots_url" "${secrets_url:-}"; do
	[ -n "$url" ] || continue
	check_url "$url"
	request "$url" probe ""
	s3_code=$(sed -n 's/.*<Code>\([^<]*\)<\/Code>.*/\1/p' probe.answer | head -n 1) # Ceph sends no message
	answers="$answers${answers:+,}$(printf '{"host":"%s","curl_code":%s,"curl_error":"%s","http":"%s","s3_error":"%s"}' \
		"$(as_json "$(describe_host "$url")")" "$curl_code" "$(as_json "$(curl_error probe)")" "$(as_json "$http")" \
		"$(as_json "$s3_code")")"
	rm -f probe.answer probe.error
	[ "$curl_code" -eq 0 ] || break
done
result "{\"answers\":[$answers]}"
