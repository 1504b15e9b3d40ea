# shellcheck shell=sh
find_processes() { # NAME [ROOT]: set $found_processes to /proc/PID for each process of that name, without starting one
	found_processes=""
	for listed in "${2:-}"/proc/[0-9]*; do
		IFS= read -r comm <"$listed/comm" || continue
		[ "$comm" != "$1" ] || found_processes="$found_processes $listed"
	done 2>/dev/null
}

output_of() { # COMMAND...: print its output. Its stderr follows only if it fails, because a warning is no result
	{ errors=$("$@" 2>&1 >&6 6>&-) && return; } 6>&1
	set -- $?
	printf '%s\n' "$errors"
	return "$1"
}
