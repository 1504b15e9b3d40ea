# shellcheck shell=sh
# What static pods mount from the host.
host_paths() { # MANIFEST...: print "TYPE PATH" for each hostPath volume, in any style of YAML; TYPE is - if unset
	sed 's/#.*//' "$@" 2>/dev/null | tr -d "\"'\r" | tr ',{}' '[\n*]' | awk '
		function flush() { if (path ~ /^\//) print type, path; path = ""; type = "-"; inside = 0 }
		{ sub(/^[ \t-]*/, ""); sub(/:/, ": ") }
		$1 == "hostPath:" { flush(); inside = 1; next }
		inside && $1 == "path:" { if (NF == 2) path = $2; sub(/\/+$/, "", path); next }
		inside && $1 == "type:" { if (NF > 1) type = $2; next }
		NF { flush() }
		END { flush() }'
}
audit_log_name() { # MANIFEST...
	sed -n 's|^[^#]*--audit-log-path=.*/\([^/"[:space:]]*\).*|\1|p' "$@" 2>/dev/null | grep -v '\.log$' | head -n 1
}
