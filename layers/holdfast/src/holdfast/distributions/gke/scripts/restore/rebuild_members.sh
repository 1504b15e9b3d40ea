# shellcheck shell=sh disable=SC2016,SC2034,SC2154 # the caller sets the variables; the pods' shells expand theirs
# Rebuild every member from $keep/snapshot.db in its own volume, without touching the old data.
# Variables: kubeconfig, pod_namespace, workloads, pod, volume, aside, keep, sha256, initial_cluster, token, bump (a number, or
# empty), limit_s.
is_rebuilt='[ "$(cat "$0/new/asked" 2>/dev/null)" = "$1" ] && cat "$0/new/said"'
rebuild_script='
	umask 077
	rm -rf "$0"/new "$0"/new.part "$0/snapshot.db"
	mkdir -p "$0/new.part" && cat >"$0/snapshot.db" && cd "$0/new.part" || exit 1
	'$find_restorer'
	[ $tool != none ] || { echo "the image has no etcdutl, and no etcdctl that can restore" && exit 1; }
	asked=$1 like=$2/member mode=700 name=$3 url=$4 cluster=$5 token=$6 bump=$7
	if [ -e "$like" ]; then mode=$(stat -c %a "$like"); else like=$2; fi
	owner=$(stat -c %u:%g "$like")
	set -- --name "$name" --initial-advertise-peer-urls "$url" --initial-cluster "$cluster" --initial-cluster-token "$token"
	[ -z "$bump" ] || set -- "$@" --bump-revision "$bump" --mark-compacted
	ETCDCTL_API=3 $tool snapshot restore "$0/snapshot.db" --data-dir data "$@" >said 2>&1 || { cat said && exit 1; }
	rm "$0/snapshot.db" && mv data/member member && rmdir data || exit 1
	[ "$(stat -c %u:%g member)" = "$owner" ] || chown -R "$owner" member || exit 1
	echo "made by: $(ETCDCTL_API=3 $tool version | head -n 1), for $owner $mode" >>said
	chmod "$mode" member && echo "$asked" >asked && sync && cd / && mv "$0/new.part" "$0/new" && cat "$0/new/said"'
snapshot_is "$keep/snapshot.db" "$sha256" ||
	give_up restore_snapshot_differs "$keep/snapshot.db does not have the SHA-256 $sha256"
open_volumes
for each in $(printf '%s' "$initial_cluster" | tr ',' ' '); do
	member=${each%%=*}
	say "rebuilding $member"
	asked="$sha256 $member $initial_cluster $token $bump"
	rebuild_log=$(in_volume "$member" "$is_rebuilt" "$asked" 2>&1 </dev/null) ||
		rebuild_log=$(in_volume "$member" "$rebuild_script" "$asked" "$volume" "$member" "${each#*=}" \
			"$initial_cluster" "$token" "$bump" 2>&1 <"$keep/snapshot.db") ||
		stopped_by restore_rebuild_failed "$member" "$rebuild_log"
done
wait_for no_pod_is_left || stopped_by workload_not_stopped "the workloads were started again" "$output"
ids=$(printf '%s\n' "$rebuild_log" | sed -n -e 's/.*"added-peer-id": *"\([0-9a-f]*\)".*/"\1"/p' \
	-e 's/.*added member \([0-9a-f]*\) .*/"\1"/p' | sort -u | tr '\n' ',')
about=$(printf '%s\n' "$rebuild_log" |
	sed -n 's/^made by: \(etcd[a-z]*\) version: *\(.*\), for \([0-9:]*\) \([0-7]*\)$/"tool":"\1 \2","owner":"\3","mode":"\4"/p')
result "{\"members\":[${ids%,}],\"bumped\":${bump:-0},$about}"
