# shellcheck shell=sh disable=SC2154 # lines.sh sets $content
# The output format of survey.sh and etcd_facts.sh: length-prefixed sections, packed into two lines.
#
#   FORMAT gzip LENGTH     the format's name, the encoding, and the length of the sections before encoding
#   BASE64                 the gzipped sections; with "plain" instead of "gzip", the sections follow unencoded
#
# A section is "== NAME LENGTH", a line feed, that many bytes of printable ASCII, a line feed.
set -u
LC_ALL=C
# Under sudo or the SSM agent, PATH lacks the folders where administrators and Flatcar put crictl and etcdctl.
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/opt/bin:/usr/sbin:/sbin
export LC_ALL PATH
true # library: lines
true # library: processes
PRINTABLE=" -~	$LINE"

section() { # NAME, with its bytes on standard input; replaces unprintable bytes, and hides passwords in proxy URLs
	text=$(tr -c '\11\12\40-\176' '?' && echo .)
	case $text in *://*@*) text=$(printf '%s\n' "$text" | sed 's|://[^/@[:space:]]*@|://hidden@|g') ;; esac
	text=${text%.}
	printf '== %s %s\n%s\n' "$1" "${#text}" "$text"
}

text_section() { # NAME TEXT: the same as `section`, which takes four processes that most texts do not need
	set -- "$1" "$2${2:+$LINE}"
	case $2 in
	*[!$PRINTABLE]* | *@*) printf '%s' "$2" | section "$1" ;;
	*) printf '== %s %s\n%s\n' "$1" "${#2}" "$2" ;;
	esac
}

pack() { # FORMAT, with the sections on standard input
	pack_text "$1" "$(cat && echo .)"
}

pack_text() { # FORMAT SECTIONS: a final full stop is dropped; it keeps a command substitution from dropping line breaks
	body=${2%.}
	if command -v gzip >/dev/null && command -v base64 >/dev/null; then
		printf '%s gzip %s\n' "$1" "${#body}"
		with_lines "$(printf '%s' "$body" | gzip -9 | base64)" printf %s
		echo
	else
		printf '%s plain %s\n%s' "$1" "${#body}" "$body"
	fi
}

within() { # SECONDS COMMAND...
	if command -v timeout >/dev/null; then timeout "$@"; else shift && "$@"; fi
}

last_within() { # SECONDS COMMAND...: the same as the last command of a subshell, which it replaces
	if command -v timeout >/dev/null; then exec timeout "$@"; else shift && exec "$@"; fi
}

arguments() { # /proc/PID: print its arguments, one per line
	tr '\n\0' '?\n' <"$1/cmdline"
}

find_flag() { # NAME ARGUMENT...: set $value to the flag's last value, or to nothing
	wanted=$1 value=""
	shift
	while [ $# -gt 0 ]; do
		case $1 in
		"-$wanted" | "--$wanted") if [ $# -gt 1 ]; then value=$2 && shift; fi ;;
		"-$wanted="* | "--$wanted="*) value=${1#*=} ;;
		esac
		shift
	done
}

flag() { # NAME: print its last value among the arguments on standard input
	while IFS= read -r argument || [ -n "$argument" ]; do set -- "$@" "$argument"; done
	find_flag "$@"
	[ -z "$value" ] || printf '%s\n' "$value"
}

processes() { # NAME: print /proc/PID for each process of that name; skip zombies, whose cmdline is empty
	find_processes "$1" "${root:-}"
	for listed in $found_processes; do
		comm=""
		read -r comm <"$listed/cmdline"
		[ -z "$comm" ] || echo "$listed"
	done 2>/dev/null
}

is_in_pod() { # /proc/PID
	read_file "$1/cgroup"
	case $content in *kubepods*) ;; *) return 1 ;; esac
}

container_of() { # /proc/PID: print the id of its container, for any runtime
	ids=$(grep -so '[0-9a-f]\{64\}' "$1/cgroup")
	echo "${ids##*"$LINE"}"
}
