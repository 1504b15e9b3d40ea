# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Print what shows whether this node's etcd member has the hash of a compaction (formats/node_output/etcd_metrics.py). Read-only.
# Variables: etcd_url, etcd_ca, etcd_cert, etcd_key.
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/opt/bin:/usr/sbin:/sbin

request() { # PATH [OPTION...]
	url=$etcd_url/$1
	shift
	curl -q -sf -g -m 3 --noproxy '*' --cacert "$etcd_ca" --cert "$etcd_cert" --key "$etcd_key" "$@" --url "$url" </dev/null
}

read_metrics() {
	request metrics | grep -E '^etcd_debugging_mvcc_[a-z_]*compact[a-z_]* '
}

first=$(read_metrics) || exit 0
sleep 1
printf '%s\n' "$first"
read_metrics
echo "node_time $(date +%s)"
revision=$(printf '%s\n' "$first" | awk '$1 ~ /_compact_revision$/ { printf "%.0f", $2 }')
# The key is compact_rev_key.
request v3/kv/range -d "{\"key\":\"Y29tcGFjdF9yZXZfa2V5\",\"revision\":\"$revision\",\"serializable\":true}" | head -c 1000
