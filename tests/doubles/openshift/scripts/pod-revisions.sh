# shellcheck shell=sh
# Records every member's raft index every ten seconds, like the real one; more often while etcd is unreachable.
while :; do
	etcdctl --command-timeout=3s endpoint status --cluster -w json 2>/dev/null | sed 's/{"Endpoint"/\n&/g' | awk '
		/^[{]"Endpoint":/ {
			split($0, part, "\""); raft = $0; sub(/.*"raftIndex":/, "", raft); sub(/[^0-9].*/, "", raft)
			id = $0; sub(/.*"cluster_id":/, "", id); sub(/[^0-9].*/, "", id)
			all = all comma "\"" part[4] "\":" raft; comma = ","
			if (raft + 0 > max) max = raft + 0
		}
		END { if (max) printf "\"clusterId\":%s,\"raftIndex\":{%s},\"maxRaftIndex\":%d", id, all, max }
	' >/tmp/indexes
	if [ -s /tmp/indexes ] && [ -d /var/lib/etcd/member ]; then
		echo "{$(cat /tmp/indexes),\"created\":\"$(date -u +%Y-%m-%dT%H:%M:%SZ)\"}" >/var/lib/etcd/revision.json.tmp
		mv /var/lib/etcd/revision.json.tmp /var/lib/etcd/revision.json
		sleep 7
	fi
	sleep 3
done
