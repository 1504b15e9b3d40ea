# shellcheck shell=sh
# To count its keys, etcd walks its whole index under a lock that writes wait for. A metric has the same number.

metrics_if_large() { # STATUS URL CA CERT KEY: print the member's metrics; fails for a database under 100 MB
	printf '%s' "$1" | grep -qE '"dbSize": *"?[0-9]{9}' &&
		curl -q -sf -g -m 3 --noproxy '*' --cacert "$3" --cert "$4" --key "$5" --url "$2/metrics" 2>/dev/null </dev/null
}

metered_key_count() { # STATUS URL CA CERT KEY: print a response to a count; fails for a database under 100 MB
	metrics_if_large "$@" |
		awk '$1 == "etcd_debugging_mvcc_keys_total" { printf "{\"header\":{},\"count\":%.0f}\n", $2; found = 1 } END { exit !found }'
}
