# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Have an etcd for events without data start as a new cluster, if the plan has no edit for that.
start_events_empty() { # the cluster's own etcd is still moved aside
	grep -ls -e --initial-cluster-state=existing "$manifests"/* | while IFS= read -r file; do
		host_paths "$file" | while read -r _ path; do [ ! -d "$path/member" ] || exit 1; done || continue
		sed 's/--initial-cluster-state=existing/--initial-cluster-state=new/' "$file" >"$manifests/.holdfast.new" &&
			mv -f "$manifests/.holdfast.new" "$file"
	done
}
start_events_unit_empty() {
	[ -d "$events_dir/member" ] || for file in $events_files; do
		state="(INITIAL_CLUSTER_STATE|initial-cluster-state)([=:\"' ]+)existing"
		! grep -qsE "$state" "$file" || output=$(sed -E -i "s/$state/\\1\\2new/" "$file" 2>&1) ||
			stopped_by restore_tool_failed "writing $file" "$output"
	done
}
