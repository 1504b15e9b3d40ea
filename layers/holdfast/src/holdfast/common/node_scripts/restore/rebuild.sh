# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Rebuild this member from $keep/snapshot.db in $keep/new, without touching the old data.
# Variables: keep, data_dir, sha256, name, peer_urls, initial_cluster, token, bump (a number, or empty), how (container,
# host), etcd_image. If etcd does not run as root, runs_as is its user.
make_keep
asked="$sha256 $name $peer_urls $initial_cluster $token $bump"
if [ "$(cat "$keep/new/asked" 2>/dev/null)" != "$asked" ]; then
	check_data_layout
	[ -f "$keep/snapshot.db" ] || give_up restore_snapshot_missing "$keep/snapshot.db does not exist"
	kept_snapshot_is "$sha256" ||
		give_up restore_snapshot_differs "$keep/snapshot.db does not have the SHA-256 $sha256"
	rm -rf "$keep"/new "$keep"/new.*
	# etcd may still be running on this disk. Leave room for its next WAL file, besides the new data and its WAL.
	needed=$(($(wc -c <"$keep/snapshot.db") + 128000000))
	free=$(($(df -Pk "$keep" | awk 'NR == 2 { print $4 }') * 1024))
	[ $free -ge $needed ] || give_up restore_disk_full "$keep has $free bytes free; the new data needs $needed"
	find_tool ||
		give_up restore_tool_missing "neither the image $etcd_image nor the node has an etcdutl or etcdctl that can restore snapshots"
	fresh=$(mktemp -d "$keep/new.XXXXXX") || give_up restore_disk_full "cannot create a directory in $keep"
	set -- --data-dir "$fresh/data" --name "$name" --initial-cluster "$initial_cluster" \
		--initial-cluster-token "$token" --initial-advertise-peer-urls "$peer_urls"
	bumped=0
	if [ -n "$bump" ] && bumps; then
		set -- "$@" --bump-revision "$bump" --mark-compacted
		bumped=$bump
	fi
	output=$(ETCDCTL_API=3 "$tool" snapshot restore "$keep/snapshot.db" "$@" 2>&1) ||
		stopped_by restore_rebuild_failed "$tool_version" "$output"
	ids=$(printf '%s\n' "$output" | sed -n -e 's/.*"added-peer-id": *"\([0-9a-f]*\)".*/"\1"/p' \
		-e 's/.*added member \([0-9a-f]*\) .*/"\1"/p' | sort -u | tr '\n' ',')
	[ -n "$ids" ] || give_up restore_rebuild_failed "$tool_version reported no members"
	output=$(mv "$fresh/data/member" "$fresh/member" 2>&1 && rmdir "$fresh/data" 2>&1) || stopped_by restore_rebuild_failed "$tool_version" "$output"
	copy_ownership "$fresh/member"
	output=$({
		printf '{"members":[%s],"tool":"%s","bumped":%s,"owner":"%s","mode":"%s"}\n' \
			"${ids%,}" "$tool_version" "$bumped" "$owner" "$mode" >"$fresh/report" &&
			printf '%s\n' "$asked" >"$fresh/asked" && sync && mv "$fresh" "$keep/new"
	} 2>&1) || stopped_by restore_tool_failed "finishing $fresh" "$output"
	result "$(cat "$keep/new/report")"
elif [ -d "$keep/new/member" ]; then # it may have been built hours ago, and the data directory changed since
	check_data_layout
	copy_ownership "$keep/new/member"
	result "$(sed 's/"owner".*//' "$keep/new/report")\"owner\":\"$owner\",\"mode\":\"$mode\"}"
else
	result "$(cat "$keep/new/report")"
fi
