# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Send writes to the API server. A write that fails is reported, and does not keep the controllers from starting.
# Variables: api_url, api_ca, api_cert, api_key, writes (lines "METHOD PATH JSON"), limit_s.
last_s=$(($(uptime_s) + limit_s))
send_write() { # METHOD PATH JSON: print the HTTP status, or 000
	type=application/json
	[ "$1" != PATCH ] || type=application/merge-patch+json
	[ "$(uptime_s)" -lt $last_s ] || { echo 000 && return; }
	api_curl -m 12 -X "$1" -H "Content-Type: $type" -d "$3" "$api_url$2" | tail -n 1
}
failed=$(printf '%s\n' "$writes" | {
	line=0 comma=""
	while read -r method path body; do
		line=$((line + 1))
		for pause_s in 1 2 0; do
			status=$(send_write "$method" "$path" "$body")
			case ${status:=000} in 000 | 429 | 5??) [ "$(uptime_s)" -lt $last_s ] || break ;; *) break ;; esac
			sleep $pause_s
		done
		# 404 and 409 mean that an earlier attempt has deleted or created the object.
		case "$method $status" in *" 2"?? | "DELETE 404" | "DELETE 409" | "POST 409") continue ;; esac
		printf '%s"%s":"%s"' "$comma" $line "$status"
		comma=,
	done
})
result "{\"failed\":{$failed}}"
