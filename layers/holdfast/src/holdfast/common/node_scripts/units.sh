# shellcheck shell=sh disable=SC2154 # frames.sh and host.sh come before this script, a survey after it
# Read systemd services from their files, which also works while they are stopped, and where systemctl is unavailable.
unit_folders='/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system'

unit_of() { # /proc/PID: print the service that it runs in
	read_file "$1/cgroup"
	case $content in *.service*) content=${content%.service*} ;; *) return 0 ;; esac
	case ${content##*/} in *[!A-Za-z0-9_.@-]*) ;; *) echo "${content##*/}.service" ;; esac
}

first_unit_file() { # NAME: print its path in the first folder that has it
	for folder in $unit_folders; do
		[ ! -e "$root$folder/$1" ] || { echo "$folder/$1" && return; }
	done
	return 1
}

unit_files() { # UNIT: print its file, then its drop-ins in systemd's order
	first_unit_file "$1" || return 0
	for folder in $unit_folders; do
		for file in "$root$folder/$1.d"/*.conf; do [ ! -f "$file" ] || echo "${file##*/}"; done
	done | sort -u | while IFS= read -r file; do first_unit_file "$1.d/$file"; done
}

# UNIT NAMES: print "file PATH" for its unit and environment files, "peers PATH" for those that set etcd's peer URL,
# "arg WORD" for its command, and "env NAME=VALUE" for the variables that match the pattern NAMES. As in systemd,
# environment files override Environment=, and an empty assignment resets a list.
read_unit() {
	unit_files "$1" | awk -v root="$root" -v names="^($2)\$" -v host="$(uname -n)" '
		function read_lines(path, lines,   line, count, joined) {
			while ((getline line <(root path)) > 0) {
				sub(/^[ \t]+/, "", line); sub(/[ \t\r]+$/, "", line)
				if (line ~ /^[#;]/) continue
				if (line ~ /initial-advertise-peer-urls|INITIAL_ADVERTISE_PEER_URLS=/) print "peers " path
				if (sub(/\\$/, " ", line)) joined = joined line
				else { lines[++count] = joined line; joined = "" }
			}
			close(root path)
			print "file " path
			return count
		}
		function unquoted(text) { gsub(/\\?["\047]/, "", text); return text }
		function assign(text,   at) {
			if ((at = index(text, "=")) > 1) env[substr(text, 1, at - 1)] = unquoted(substr(text, at + 1))
		}
		{
			count = read_lines($0, lines)
			for (number = 1; number <= count; number++) {
				key = value = lines[number]
				sub(/[ \t]*=.*/, "", key); sub(/^[^=]*=[ \t]*/, "", value); gsub(/%H/, host, value)
				if (key == "ExecStart") command = unquoted(value)
				if (key == "Environment") assignments = value == "" ? "" : assignments " " unquoted(value)
				if (key == "EnvironmentFile") { sub(/^-/, "", value); files = value == "" ? "" : files " " value }
			}
		}
		END {
			count = split(assignments, words, " ")
			for (number = 1; number <= count; number++) assign(words[number])
			count = split(files, words, " ")
			for (number = 1; number <= count; number++) {
				last = read_lines(words[number], lines)
				for (each = 1; each <= last; each++) assign(lines[each])
			}
			while (match(command, /[$][{]?[A-Za-z_][A-Za-z0-9_]*[}]?/)) {
				name = substr(command, RSTART, RLENGTH)
				expanded = expanded substr(command, 1, RSTART - 1)
				command = substr(command, RSTART + RLENGTH)
				gsub(/[${}]/, "", name)
				if (name in env) expanded = expanded env[name]
			}
			count = split(expanded command, words, " ")
			wrapped = words[1] ~ /(^|\/)(sh|bash|env|nice|ionice)$/
			for (number = 1; number <= count; number++) { # the arguments of other programs may be secret
				if ((number == 1 || wrapped) && words[number] ~ /(^|bin\/)etcd$/ || number == 1 && words[1] ~ /\/etcd$/) is_etcd = 1
				if (is_etcd && words[number] ~ /^(&&|[|]+|;)$/) break
				if (is_etcd) print "arg " words[number]
				else if (words[number] ~ /^[.]?\// && words[number] !~ /\/(sh|bash|env|nice|ionice)$/) wrapped = 0
			}
			for (name in env) if (name ~ names) print "env " name "=" env[name]
		}'
}

is_enabled() { # UNIT
	for link in "$root"/etc/systemd/system/*.wants/"$1" "$root"/etc/systemd/system/*.requires/"$1"; do
		[ ! -L "$link" ] || return 0
	done
	return 1
}
