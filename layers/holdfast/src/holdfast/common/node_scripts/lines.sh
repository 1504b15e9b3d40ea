# shellcheck shell=sh disable=SC2034 # the caller reads the variables
# Handle short texts without starting a process. A here-document will not do, because it may need space in /tmp.
LINE='
'

with_lines() { # TEXT COMMAND...: run the command with the text's lines as further arguments, except the empty ones
	split_text=$1
	shift
	set -f
	IFS=$LINE
	# shellcheck disable=SC2086 # split at line breaks on purpose
	set -- "$@" $split_text
	unset IFS
	set +f
	"$@"
}

read_file() { # FILE: set $content to its lines, each with its line break; fails if it cannot be read
	content=""
	{ while IFS= read -r content_line || [ -n "$content_line" ]; do content=$content$content_line$LINE; done <"$1"; } 2>/dev/null
}

first_after() { # PREFIX LINE...: set $value to what follows the prefix in the first line that has it outside a comment
	sought=$1 value=""
	shift
	for each_line in "$@"; do
		case ${each_line%%#*} in *"$sought"*) value=${each_line#*"$sought"} && return ;; esac
	done
}
