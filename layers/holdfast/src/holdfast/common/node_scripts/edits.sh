# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Apply the edits that restore/plan/rules/edits/splices.py has computed. Nothing here knows a file's syntax.
# Each line of $edits is "PATH BEFORE AFTER [START END =TEXT]...", with PATH and TEXT escaped for printf's %b.
# BEFORE and AFTER are digests, "RANGES:HASH". They omit what redact.sh hides, which could be guessed from a hash.
has_digest() { # FILE DIGEST
	[ -f "$1" ] && LC_ALL=C awk -v 'ORS=\r' 1 "$1" | cut -b "${2%:*}" | sha256sum | grep -q "^${2#*:}"
}
spliced() ( # FILE SPLICES: print it with the bytes from each START up to END replaced
	original=$1 at=0
	set -f
	# shellcheck disable=SC2086 # split into words on purpose
	set -- $2
	while [ $# -gt 0 ]; do
		head -c "$1" "$original" | tail -c +$((at + 1)) && printf %b "${3#=}" || exit
		at=$2
		shift 3
	done
	tail -c +$((at + 1)) "$original"
)
each_edit() { # FUNCTION: call it with $path, $before, $after and $splices set
	while read -r path before after splices; do
		[ -n "$path" ] || continue
		case $path in *\\*) path=$(printf %b "$path") ;; esac
		"$1" </dev/null
	done <<END
$edits
END
}
rewrite() { # FILE COMMAND...: filter the file through the command, atomically and with the same owner and mode
	rewritten=$1 next=${1%/*}/.holdfast.new
	shift
	output=$({ cp -p "$rewritten" "$next" && "$@" <"$rewritten" >"$next" && mv -f "$next" "$rewritten"; } 2>&1) ||
		stopped_by restore_tool_failed "cannot rewrite $rewritten" "$output"
}
