# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Send writes to the API server. A write that fails is reported, and does not keep the controllers from starting.
# Variables: api_url, api_ca, api_cert, api_key, writes (lines "METHOD PATH JSON"), limit_s.
true # library: api_write
failed=$(printf '%s\n' "$writes" | {
	line=0 comma=""
	while read -r method path body; do
		line=$((line + 1))
		! write_succeeds "$method" "$path" "$body" || continue
		printf '%s"%s":"%s"' "$comma" $line "$status"
		comma=,
	done
})
result "{\"failed\":{$failed}}"
