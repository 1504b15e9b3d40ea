# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Run one step in a temporary folder, and leave nothing behind. /run is in memory, so a full disk does not matter.
#
# Variables: script, limit_s, marker (a line to print before the step's output).
main() {
	folder=$(mktemp -d /run/holdfast.XXXXXX 2>/dev/null || mktemp -d) || exit 1
	# etcd's image is opened outside the folder: /run may not allow programs, and must not be removed with a mount in it.
	image_dir=/var/lib/${folder##*/}
	export image_dir
	trap 'rm -rf "$folder"' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	cd "$folder" && printf '%s' "$script" >script || exit 1
	echo "$marker"
	if command -v timeout >/dev/null; then set -- timeout "$limit_s"; fi
	# The step writes to files, so that it finishes and cleans up even if the connection breaks.
	"$@" sh ./script >.out 2>.err
	status=$?
	cat .out
	tail -c 2000 .err >&2
	exit $status
}

# The script arrives on standard input, so parse all of it first, and let no command read from there.
main </dev/null
