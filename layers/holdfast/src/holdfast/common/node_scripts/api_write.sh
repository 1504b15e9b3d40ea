# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Send requests to the API server, all within limit_s.
last_s=$(($(uptime_s) + limit_s))
send_write() { # METHOD PATH JSON: print the response, then a line with the HTTP status, or with 000
	type=application/json
	[ "$1" != PATCH ] || type=application/merge-patch+json
	[ "$(uptime_s)" -lt $last_s ] || { printf 'timed out\n000\n' && return; }
	api_curl -m 12 -X "$1" -H "Content-Type: $type" ${3:+-d "$3"} "$api_url$2"
}
write_succeeds() { # METHOD PATH JSON: retry transient failures; sets $answer and $status
	for pause_s in 1 2 0; do
		answer=$(send_write "$@")
		status=$(api_status "$answer")
		case ${status:=000} in 000 | 429 | 5??) [ "$(uptime_s)" -lt $last_s ] || break ;; *) break ;; esac
		sleep $pause_s
	done
	# 404 and 409 mean that an earlier attempt has deleted or created the object.
	case "$1 $status" in *" 2"?? | "DELETE 404" | "DELETE 409" | "POST 409") ;; *) return 1 ;; esac
}
