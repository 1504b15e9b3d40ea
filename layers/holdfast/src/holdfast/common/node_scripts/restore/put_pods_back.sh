# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Undo stop_pods: move the manifests back. A pod that stays down is reported, but is not an error: it may have been down
# before.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), limit_s.
move_pods back
rmdir "$aside" 2>/dev/null
wait_for every_pod_runs
down=$(printf '%s\n' "$pods" | while read -r container path; do
	if ! find_running "$container" || [ -z "$found" ]; then printf '"%s" ' "$container"; fi
done | sed 's/ $//; s/ /,/g')
result "{\"back\":[$(pod_names)],\"down\":[$down]}"
