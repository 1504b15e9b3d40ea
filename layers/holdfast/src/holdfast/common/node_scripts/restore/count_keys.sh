# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Count etcd's keys by resource, as the backup's manifest does.
# Variables: how (container, openshift, host), etcd_name, endpoint, ca, cert, key_file, at (a revision, or 0).
locate_etcd || give_up node_etcd_not_running "$etcd_name is not running"
resolve_revision || stopped_by etcd_not_ready "revision $at cannot be read" "$status $output"
counts=$({ run_etcdctl --command-timeout 120s get "" --prefix --keys-only --rev "$at" && echo "that is all"; } </dev/null | awk -F / '
	$0 == "" { next }
	$0 == "that is all" { ended = 1; next }
	{ keys++ }
	$1 != "" || $2 !~ /^(registry|kubernetes\.io|openshift\.io)$/ || $3 == "" { other++; next }
	{
		name = $3
		if ($4 != "" && ($3 ~ /\./ || $3 ~ /^(services|ranges|oauth)$/)) name = name "/" $4
		gsub(/["\\]/, "\\\\&", name)
		counts[name]++
	}
	END {
		printf "\"keys\":%d,\"other\":%d\n{", keys, other
		for (name in counts) { printf "%s\"%s\":%d", comma, name, counts[name]; comma = "," }
		print "}"
		exit !ended
	}') || give_up etcd_not_ready "the keys of revision $at cannot be listed"
resources=$(printf '%s\n' "$counts" | tail -n 1)
what=resources
if [ ${#resources} -gt 16000 ]; then # too long for a transport's output limit
	what=packed resources="\"$(printf '%s' "$resources" | gzip -9 | base64 | tr -d '\n')\""
fi
result "{\"revision\":$at,$(printf '%s\n' "$counts" | head -n 1),\"$what\":$resources}"
