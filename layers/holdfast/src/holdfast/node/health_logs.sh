# shellcheck shell=sh disable=SC2154 # health.sh sets booted_at
# Find the log line that explains a failure, and make it fit to leave the node.

read_log() { # pod|docker|unit NAME [FILES]: print what it has logged since the boot
	case ${1:-} in
	pod) # two files by default, because the newest may belong to a container that has only just been restarted
		stat -Lc '%Y %n' /var/log/pods/kube-system_"$2"-*/"$2"/*.log /var/log/pods/openshift-"$2"_*"$2"-*/"$2"/*.log |
			sort -n | tail -n "${3:-2}" | while read -r written file; do
			[ "$written" -lt "$booted_at" ] || tail -c 200000 "$file"
		done
		;;
	docker) briefly docker logs --tail 1000 "$2" 2>&1 ;;
	unit) briefly journalctl -b -u "$2" -n 1000 --no-pager -o cat ;;
	esac 2>/dev/null
}

# Print "fatal LINE" for the last fatal error since the program was last up, or else "error LINE" for the last error.
telling_line() {
	awk '
		function field(name) {
			if (!match($0, "\"" name "\":\"([^\"\\\\]|\\\\.)*\"")) return ""
			return substr($0, RSTART + length(name) + 4, RLENGTH - length(name) - 5)
		}
		function message(text) {
			if ((text = field("msg")) != "") return text (field("error") == "" ? "" : ": " field("error"))
			sub(/^[EFW][0-9][0-9][0-9][0-9] [^]]*\] /, "")
			sub(/^time="[^"]*" level=[a-z]* msg=/, "")
			return $0
		}
		{ sub(/^[0-9T:.Z+-]* std(out|err) [FP] /, "") }
		# The controller manager exits with these after it has taken the Lease, so serving again proves nothing yet.
		/^E.*"(Error starting controllers|Error building controller context|Unable to get any supported resources)/ {
			as_leader = message()
		}
		/Caches are synced.*garbage collector/ { as_leader = "" }
		/ready to serve client requests|Started kubelet|Serving securely|is up and running|containerd successfully booted/ {
			fatal = error = slow = ""
			next
		}
		/failed to find remote peer/ && field("remote-peer-id-from") == field("local-member-id") {
			error = message() ": that peer has the id of this member"
		}
		/"msg":"slow fdatasync/ { slow = "slow fdatasync: took " field("took"); slow_at = NR }
		# Its timeouts only follow from these.
		error ~ /cluster ID mismatch|mismatch member|the id of this member/ && /"level":"warn"/ { next }
		# What a controller was denied while the API server started is over by now.
		/Caches are synced|[Ss]uccessfully acquired lease/ { error = "" }
		# A warning without an error, or an error about one pod or volume, does not explain why a program fails.
		/"level":"warn"/ && !/"error":/ || /^E.*( pod="|MountVolume|UnmountVolume| for pod |projected\.go)/ { next }
		# A busy etcd logs the first, and port_state causes the second.
		/request took too long|does not look like a TLS handshake/ { next }
		# The line before this panic has the reason, which may be only a permission.
		/^panic: failed to open database/ && fatal ~ /^failed to open database: / { next }
		/^panic: |^fatal error: |^[Ee]rror: |^F[0-9][0-9][0-9][0-9] |"level":"(fatal|panic)"|level=fatal|"command failed"/ ||
		/^E.*"Failed to (start ContainerManager|start cAdvisor|initialize internal modules|listen and serve)"/ ||
		/^flag provided but not defined|^invalid (boolean )?value .* for |failed to verify flags|^containerd: / {
			fatal = message()
			next
		}
		/^E[0-9][0-9][0-9][0-9] |"level":"(error|warn)"|level=error|createTransport failed.*(x509|tls:|dial tcp [0-9])/ { error = message() }
		END {
			if (fatal == "") fatal = as_leader
			if (slow != "" && NR - slow_at < 100) error = error (error == "" ? "" : "; ") slow
			if (fatal error != "") print fatal != "" ? "fatal " fatal : "error " error
		}
	'
}

start_index() { # print the report's field, if the newest log of etcd's pod still has its last start
	stat -Lc '%Y %n' /var/log/pods/kube-system_etcd-*/etcd/*.log 2>/dev/null | sort -n | tail -n 1 | while read -r _ file; do
		index=$(grep -ao '"restore consistentIndex","index":[0-9][0-9]*' "$file") && echo "\"start_index\":${index##*:}"
	done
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

without_secrets() { # hide passwords and foreign paths in URLs, the values of secret settings, and whatever looks like a key or a token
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
		-e 's/K10[0-9a-f]*::[^[:space:]"]*/***/g' \
		-e 's/(^|[^a-z0-9.])[a-z0-9]{6}\.[a-z0-9]{16}([^a-z0-9.]|$)/\1***\2/g' \
		-e 's/([Bb]earer|--[a-z0-9-]*(token|password|secret|secret-key)) +[^[:space:]]+/\1 ***/g' \
		-e 's/(([Tt]oken|TOKEN|[Pp]ass(word|wd)|PASS(WORD|WD)|[Ss]ecret|SECRET)([-_]?([Kk]ey|KEY))?\\?"?[=:] *)\\?"?[^[:space:]"]+/\1***/g' |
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

quoted() { # TEXT: print its first line for a JSON string. A long one loses its middle, since Go puts the cause last
	[ -z "$1" ] || as_json "$(printf '%s\n' "$1" | without_secrets |
		awk 'NR == 1 { print (length($0) > 380 ? substr($0, 1, 125) " ... " substr($0, length($0) - 249) : $0) }')"
}
