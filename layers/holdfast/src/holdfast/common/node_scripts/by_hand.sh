# shellcheck shell=sh
# Output functions for manual restores. Each script runs in a subshell, so that exit does not close the terminal.
PATH=$PATH:/usr/local/bin:/opt/bin # where installers put etcd's tools

result() {
	printf '%s\n' "$1"
}

say() {
	printf '%s\n' "$1" >&2
}

warn() {
	printf 'WARNING: %s\n' "$1" >&2
}

run_with_progress() { # FILE COMMAND...: show the command's output while it runs, and save it to FILE
	words=$1
	shift
	: >"$words"
	tail -f "$words" >&2 &
	tail_pid=$!
	"$@" >>"$words" 2>&1
	ended=$?
	sleep 1
	kill "$tail_pid"
	return $ended
}

give_up() {
	printf 'STOP: %s: %s\n' "$1" "$2" >&2
	exit 1
}
