# shellcheck shell=sh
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

section() { # NAME, with its bytes on standard input; replaces unprintable bytes, and hides passwords in proxy URLs
	text=$(tr -c '\11\12\40-\176' '?' && echo .)
	case $text in *://*@*) text=$(printf '%s\n' "$text" | sed 's|://[^/@[:space:]]*@|://hidden@|g') ;; esac
	text=${text%.}
	printf '== %s %s\n%s\n' "$1" "${#text}" "$text"
}

pack() { # FORMAT, with the sections on standard input
	body=$(cat && echo .)
	body=${body%.}
	if command -v gzip >/dev/null && command -v base64 >/dev/null; then
		printf '%s gzip %s\n' "$1" "${#body}"
		printf '%s' "$body" | gzip -9 | base64 | tr -d '\n'
		echo
	else
		printf '%s plain %s\n%s' "$1" "${#body}" "$body"
	fi
}

within() { # SECONDS COMMAND...
	if command -v timeout >/dev/null; then timeout "$@"; else shift && "$@"; fi
}

arguments() { # /proc/PID: print its arguments, one per line
	tr '\n\0' '?\n' <"$1/cmdline"
}

flag() { # NAME: print its last value among the arguments on standard input
	while IFS= read -r argument || [ -n "$argument" ]; do
		case $argument in
		"-$1" | "--$1") if IFS= read -r argument || [ -n "$argument" ]; then set -- "$1" "$argument"; fi ;;
		"-$1="* | "--$1="*) set -- "$1" "${argument#*=}" ;;
		esac
	done
	[ $# -eq 1 ] || printf '%s\n' "$2"
}

processes() { # NAME: print /proc/PID for each process of that name; skip zombies, whose cmdline is empty
	grep -slx "$1" "${root:-}"/proc/[0-9]*/comm | while IFS= read -r comm; do
		! grep -qs . "${comm%/comm}/cmdline" || echo "${comm%/comm}"
	done
}

container_of() { # /proc/PID: print the id of its container, for any runtime
	grep -o '[0-9a-f]\{64\}' "$1/cgroup" 2>/dev/null | tail -n 1
}
