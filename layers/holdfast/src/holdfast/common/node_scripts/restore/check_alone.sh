# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Fail if a member or API server of this cluster responds on a machine that the run does not stop. The authorities in
# the unpacked bundle decide, so another cluster may have reused an old address. Lists are separated by spaces.
# Variables: keep, data_dir, urls, authorities, cert, key_file (etcd's client, or empty), checks_endpoint (1 or empty).
# old_endpoint is the server that admin.conf had before its edit.
true # library: tree
keep_dir
tree=$keep/files/tree
[ -d "$tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
for authority in $authorities; do cat "$(in_tree "$authority")" && echo; done >"$keep/files/authorities"
if [ -n "$checks_endpoint" ]; then
	urls="$urls $(kubeconfig_field "$(in_tree /etc/kubernetes/admin.conf)" server 2>/dev/null)"
	urls="$urls ${old_endpoint:-$(cat "$keep/files/old-endpoint" 2>/dev/null)}" # or from pattern_edits/restore/adapt_files.sh
fi
is_this_cluster() { # URL: a verified handshake is enough, because a server without a quorum may never respond
	set -- --cacert "$keep/files/authorities" --capath "$keep/files" --url "${1%/}/version"
	[ -z "$cert" ] || set -- "$@" --cert "$(in_tree "$cert")" --key "$(in_tree "$key_file")"
	for limit_s in 2 10; do # wait longer for a server that has accepted the connection
		response=$(curl -q -sv -g -m $limit_s --noproxy '*' -o /dev/null -w '\nhandshake %{time_appconnect}' "$@" 2>&1 </dev/null)
		status=$?
		case ${response##*handshake} in *[1-9]*) return 0 ;; esac
		case $status:$response in 60:*'has expired'*) return 0 ;; 28:*'Connected to'* | 28:*'Client hello'*) ;; *) return 1 ;; esac
	done
	return 1
}
set -f # an IPv6 address looks like a pattern
running=$(for url in $urls; do { is_this_cluster "$url" && echo "$url"; } & done | sort -u | tr '\n' ' ')
[ -z "$running" ] || give_up cluster_still_runs "this cluster still runs at ${running% }, which the run would not stop"
result '{"ready":true}'
