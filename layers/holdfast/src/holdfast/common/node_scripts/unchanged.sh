# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Precede a query that relies on an earlier survey, and exit with code 3 if another survey might differ from that one.
#
# Variables: surveyed_boot (a boot id), surveyed_at (Unix time on this node), surveyed_paths (lines). Tests set
# processes in place of /proc.
is_as_surveyed() (
	[ "$(cat /proc/sys/kernel/random/boot_id)" = "$surveyed_boot" ] || return 1
	set --
	while IFS= read -r path; do set -- "$@" "$path"; done <<-END
		$surveyed_paths
	END
	# Unlike the modification time, the change time also shows a file that was renamed or copied into place.
	times=$(find "$@" -exec stat -Lc %Z {} + 2>/dev/null) || return 1
	[ "$(printf '%s\n' "$times" | sort -n | tail -n 1)" -lt "$surveyed_at" ] || return 1
	grep -slx etcd "${processes:-/proc}"/[0-9]*/comm | while read -r comm; do # the survey found etcd in a pod
		grep -qs kubepods "${comm%comm}cgroup" || exit 1
	done
)
is_as_surveyed || exit 3
