# shellcheck shell=sh disable=SC2154 # health.sh sets booted_at and probes
# Send the end of each program's log, without secrets. formats/node_output/program_logs.py decides what it means.
#
# Optional variable: log_marks, a regular expression for the lines that matter although they are no warnings.

find_pod_logs() { # NAME: set $newest_log and $former_log to its two newest files since the boot, or to ""
	newest_log="" former_log="" newest_at=$booted_at former_at=$booted_at
	with_lines "$(stat -Lc '%Y %n' /var/log/pods/kube-system_"$1"-*/"$1"/*.log /var/log/pods/openshift-"$1"_*"$1"-*/"$1"/*.log 2>/dev/null)" keep_newest
}

keep_newest() { # "TIME FILE"...
	for listed_log in "$@"; do
		if [ "${listed_log%% *}" -ge "$newest_at" ]; then
			former_log=$newest_log former_at=$newest_at newest_log=${listed_log#* } newest_at=${listed_log%% *}
		elif [ "${listed_log%% *}" -ge "$former_at" ]; then
			former_log=${listed_log#* } former_at=${listed_log%% *}
		fi
	done
}

read_log() { # pod|docker|unit NAME: print what it has logged since the boot. For a pod, call find_pod_logs first
	case ${1:-} in
	pod) [ -z "$newest_log" ] || tail -c 200000 ${former_log:+"$former_log"} "$newest_log" ;;
	docker) briefly docker logs --tail 1000 "$2" 2>&1 ;;
	unit) briefly journalctl -b -u "$2" -n 1000 --no-pager -o cat ;;
	esac 2>/dev/null
}

# Save the newest marked lines and warnings, one per row, with the fields of models/health.py: TailLine. Lines that differ
# only in words with digits share a row. No place in the program gets more than two, so that a flood hides nothing.
save_tail() { # pod|docker|unit NAME
	read_log "$1" "$2" | awk -v source="$1 $2" -v marks="${log_marks:-^panic: .*}" '
		function field(name) {
			if (!match($0, "\"" name "\":\"([^\"\\\\]|\\\\.)*\"")) return ""
			return substr($0, RSTART + length(name) + 4, RLENGTH - length(name) - 5)
		}
		function parse(count, names, at) {
			site = fields = ""
			if (match($0, /^[IWEF][0-9][0-9][0-9][0-9] [^]]*\] /)) {
				text = substr($0, RLENGTH + 1)
				site = $4
			} else if ((site = text = field("msg")) != "") {
				if (field("error") != "") text = text ": " field("error")
				if (level == "W" && text != site) level = "E"
				count = split("took signal local-member-id remote-peer-id-from", names, " ")
				for (at = 1; at <= count; at++) if (field(names[at]) != "") fields = fields " " names[at] "=" field(names[at])
			} else {
				text = $0
				sub(/^time="[^"]*" level=[a-z]* msg=|^[0-9-]* [0-9:.]* [WEC] [|] /, "", text)
			}
		}
		/^==> .* <==$/ { run++; next }
		{
			if (match($0, /^[0-9T:.Z+-]* std(out|err) [FP] /)) {
				stamp = $1
				$0 = substr($0, RLENGTH + 1)
			} else if (/^[IWEF][0-9][0-9][0-9][0-9] /) stamp = substr($1, 2) " " $2
			else if (match($0, /^time="[^"]*|"ts":"[^"]*/)) stamp = substr($0, RSTART + 6, RLENGTH - 6)
			level = "I"
			if (/^[WEF][0-9][0-9][0-9][0-9] /) level = substr($0, 1, 1)
			else if (/"level":"(fatal|panic)"|level=fatal|^[0-9-]* [0-9:.]* C [|] /) level = "F"
			else if (/"level":"error"|level=error|^[0-9-]* [0-9:.]* E [|] /) level = "E"
			else if (/"level":"warn"|level=warn|^[0-9-]* [0-9:.]* W [|] /) level = "W"
			mark = match($0, marks) ? substr($0, RSTART, RLENGTH) : ""
			if (level == "I" && mark == "") next
			parse()
			if (level == "I") text = mark
			key = text
			gsub(/[0-9][A-Za-z0-9]*/, "0", key)
			gsub(/[A-Za-z]*0/, "", key)
			if (mark != "" || level == "F") { key = run " " key; site = "*" }
			delete key_at[last[key]]
			key_at[last[key] = NR] = key
			place[key] = site
			row[key] = NR "\t" (run + 0) "\t" level "\t" (++seen[key]) "\t" stamp "\t" fields "\t" text
			if (text ~ /^[Mm]ain process exited/) run++
		}
		END {
			for (at = NR; at && marked < 10; at--) {
				if (!(at in key_at) || place[key_at[at]] != "*") continue
				marked++
				print source "\t" row[key_at[at]]
			}
			for (at = NR; at && others < 10; at--) {
				if (!(at in key_at) || (site = place[key_at[at]]) == "*" || site != "" && ++shown[site] > 2) continue
				others++
				print source "\t" row[key_at[at]]
			}
		}
	' >"$probes/tail.$1.$2"
}

tails_as_json() { # BYTES: print the saved rows by source. If they do not fit, each source loses its last ones
	without_secrets "$probes"/tail.* 2>/dev/null | awk -F '\t' -v room="$1" '
		function json(text) {
			gsub(/[^ -~]/, " ", text)
			if (length(text) > 380 && match(text, / err="([^"\\]|\\.)*"/)) text = substr(text, 1, RSTART + RLENGTH - 1)
			if (length(text) > 380) text = substr(text, 1, 125) " ... " substr(text, length(text) - 249)
			gsub(/["\\]/, "\\\\&", text)
			return "\"" text "\""
		}
		NF >= 8 {
			text = $8
			for (at = 9; at <= NF; at++) text = text " " $at
			row[$1, ++rows[$1]] = sprintf("[%d,%d,%s,%d,%s,%s,%s]", $2, $3, json($4), $5, json($6), json($7), json(text))
		}
		END {
			for (rank = 1; rank <= 20; rank++) for (source in rows) {
				if (rank > rows[source] || (room -= length(row[source, rank]) + 1) < 0) continue
				list[source] = list[source] (rank > 1 ? "," : "") row[source, rank]
			}
			for (source in list) printf "%s%s:[%s]", (count++ ? "," : ""), json(source), list[source]
		}
	'
}

start_index() { # print the report's field, if the newest log of etcd's pod still has its last start
	index=$(grep -aso '"restore consistentIndex","index":[0-9][0-9]*' "$newest_log") && echo "\"start_index\":${index##*:}"
}

pod_complaint() { # NAME: print why kubelet last failed to read the pod's manifest or to create its container
	read_log unit kubelet | awk -v name="$1" '
		/Started kubelet/ { line = "" }
		/Error syncing pod/ && $0 ~ "pod=\"[a-z-]*/(openshift-)?" name "-" { line = /CrashLoopBackOff/ ? "" : $0 }
		/process manifest file/ && index($0, "/" name) { line = $0 }
		END { sub(/^[^]]*\] /, "", line); sub(/ pod=".*/, "", line); gsub(/\\+"/, "\"", line); print line }
	'
}

without_foreign_paths() { # a webhook's key is often in its path. Only the paths of Kubernetes and etcd are kept
	awk '{
		for (rest = $0; match(rest, /https?:\/\/[^\/?" ]*[\/?][^"\\ ]+/); rest = after) {
			url = substr(rest, RSTART, RLENGTH)
			after = substr(rest, RSTART + RLENGTH)
			printf "%s", substr(rest, 1, RSTART - 1)
			match(url, /https?:\/\/[^\/?]*/)
			is_own = url ~ /^[a-z]*:\/\/[^\/?]*(:6443\/apis?\/|:23(79|80)\/|\/(healthz|readyz|livez|version)$)/
			printf "%s", (is_own ? url : substr(url, 1, RLENGTH) "/***")
		}
		print rest
	}'
}

without_secrets() { # [FILE...]: hide passwords and foreign paths in URLs, the values of secret settings, and whatever looks like a key or a token
	sed -E -e 's/(\*(core|v1)\.Secret):/\1,/g' \
		-e 's|://[^[:space:]"]*@|://***@|g' -e 's/[^[:space:]"]+:[^[:space:]"]+@(tcp|unix)\(/***@\1(/g' \
		-e '/\*\*\*@/s/(invalid (port|URL escape)) [^[:space:]]+/\1 ***/g' \
		-e 's/(([Tt]oken|[Pp]ass(word|wd)|[Ss]ecret)(: Invalid value)?[=:]? *)\\"([^\\]|\\[^"])*\\"/\1***/g' \
		-e 's/(([Tt]oken|[Pp]ass(word|wd))[=:] *)"[^"]*"/\1***/g' \
		-e 's/(EnvVar\{Name:[^,]*,Value:).*(,ValueFrom:)/\1***\2/' -e '/,ValueFrom:/!s/(EnvVar\{Name:[^,]*,Value:).*/\1***/' \
		-e 's/(invalid (argument|value)) .*( for (flag )?[\\"]*-[a-z0-9-]*(token|password|secret|key)[\\":])/\1 ***\3/' \
		-e 's/(([Tt]oken|[Pp]assword|[Ss]ecret): Invalid value: *)"[^"]*"/\1***/g' \
		-e "s/(([Tt]oken|[Pp]ass(word|wd)|[Ss]ecret)[=:] *)'[^']*'/\\1***/g" \
		-e 's/([?&][A-Za-z_-]*([Kk]ey|[Ss]ig|[Ss]ignature|[Aa]uth|[Cc]redential)=)[^[:space:]"&]+/\1***/g' \
		-e 's/(Basic) +[^[:space:]]+/\1 ***/g' -e 's/(got \[)[\\"][^]]*/\1***/g' -e 's/(unmarshal !![a-z]+) [^ ].* into /\1 *** into /' \
		-e 's/((api|API|access|ACCESS|private|PRIVATE)[-_]?([Kk]ey|KEY)|key-data|[Pp]assphrase|PASSPHRASE|pwd|PWD)(\\?"?[=:] *)(\\?"[^"]*"|[^[:space:]"]+)/\1\4***/g' \
		-e 's/(([Tt]oken|[Pp]ass(word|wd)|[Ss]ecret)\\?": *)\\?"[^"]*"/\1***/g' \
		-e 's/([Tt]oken|basic) +[A-Za-z0-9+=_-]*[0-9=][^[:space:]"]*/\1 ***/g' \
		-e 's/K10[0-9a-f]*::[^[:space:]"]*/***/g' \
		-e 's/(^|[^a-z0-9.])[a-z0-9]{6}\.[a-z0-9]{16}([^a-z0-9.]|$)/\1***\2/g' \
		-e 's/([Bb]earer|--[a-z0-9-]*(token|password|secret|secret-key|access-key)) +[^[:space:]]+/\1 ***/g' \
		-e 's/(([Tt]oken|TOKEN|[Pp]ass(word|wd)|PASS(WORD|WD)|[Ss]ecret|SECRET)([-_]?([Kk]ey|KEY))?\\?"?[=:] *)\\?"?[^[:space:]"]+/\1***/g' "$@" |
		without_foreign_paths | awk '{
			for (rest = $0; match(rest, /[A-Za-z0-9+\/=_-]+/); rest = substr(rest, RSTART + RLENGTH)) {
				word = substr(rest, RSTART, RLENGTH)
				is_mixed = word ~ /[a-z]/ && word ~ /[A-Z]/ && word !~ /^\/(etc|var|opt|usr|run|srv)\//
				is_random = word ~ /[0-9]/ && word ~ /^[0-9a-f]*$/ || is_mixed && word ~ /[0-9]|=$/
				printf "%s%s", substr(rest, 1, RSTART - 1), (length(word) >= 20 && is_random ? "***" : word)
			}
			print rest
		}'
}

# shellcheck disable=SC2119 # without_secrets reads its input
quoted() { # TEXT: print its first line for a JSON string. A long one loses its middle, since Go puts the cause last
	[ -z "$1" ] || as_json "$(printf '%s\n' "$1" | without_secrets |
		awk 'NR == 1 { print (length($0) > 380 ? substr($0, 1, 125) " ... " substr($0, length($0) - 249) : $0) }')"
}
