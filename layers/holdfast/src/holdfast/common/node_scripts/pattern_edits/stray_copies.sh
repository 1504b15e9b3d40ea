# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# For restore/swap_files.sh, if the plan does not list the second manifests of its pods.
pod_name() { # PATH in the bundle
	sed -n 's/^  name: *//p' "$keep/files/tree$1" 2>/dev/null | head -n 1
}
is_stray_copy() { # PATH
	for manifest in $pods; do [ "$1" != "$manifest" ] || return 1; done
	for manifest in $pods; do
		[ "${1%/*}" = "${manifest%/*}" ] || continue
		name=$(pod_name "$1")
		[ -z "$name" ] || [ "$name" != "$(pod_name "$manifest")" ] || return 0
	done
	return 1
}
