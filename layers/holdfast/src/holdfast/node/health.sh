# shellcheck shell=sh disable=SC2154 # restore/facts.sh and its caller set the variables
# Probe a node's control plane for `health_report`. Read-only: the one write to the API server is a dry run.
#
# Variables: service (the unit that keeps the control plane running, or empty), uses_runtime (1 or empty), etcd_responds
# (1 or empty), etcd_log and api_log ("pod NAME", "docker NAME", "unit NAME", or empty). The API server is reached with
# kubectl (a command line) or else with api_url, api_ca, api_cert and api_key.
PROBE_S=4
DRY_RUN='/api/v1/namespaces/default/configmaps?dryRun=All&timeout=3s'
DRY_OBJECT='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"generateName":"holdfast-probe-"}}'

briefly() { # COMMAND...
	if command -v timeout >/dev/null; then timeout $PROBE_S "$@"; else "$@"; fi
}

read_log() { # pod|docker|unit NAME
	case ${1:-} in
	pod) # the newest file may belong to a container that has only just been restarted
		# shellcheck disable=SC2012 # kubelet's file names have no blanks
		ls -t /var/log/pods/kube-system_"$2"-*/"$2"/*.log /var/log/pods/openshift-"$2"_"$2"-*/"$2"/*.log | head -n 2 |
			sed '1!G;h;$!d' | while IFS= read -r file; do tail -c 200000 "$file"; done
		;;
	docker) briefly docker logs --tail 1000 "$2" 2>&1 ;;
	unit) briefly journalctl -u "$2" -n 1000 --no-pager -o cat ;;
	esac 2>/dev/null
}

telling_line() { # print the last fatal error since the program was last up, or else the last error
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
		/ready to serve client requests|Started kubelet|Serving securely|is up and running/ { fatal = error = ""; next }
		/^panic: |^fatal error: |^Error: |^F[0-9][0-9][0-9][0-9] |"level":"(fatal|panic)"|level=fatal|"command failed"/ {
			fatal = message()
			next
		}
		/^E[0-9][0-9][0-9][0-9] |"level":"(error|warn)"|level=error/ { error = message() }
		END { print fatal != "" ? fatal : error }
	'
}

without_secrets() { # hide passwords in URLs, the values of secret settings, and whatever looks like a key or a token
	sed -E -e 's|://[^[:space:]"]*@|://***@|g' -e 's/[^[:space:]"]+:[^[:space:]"]+@(tcp|unix)\(/***@\1(/g' \
		-e '/\*\*\*@/s/(invalid (port|URL escape)) [^[:space:]]+/\1 ***/g' \
		-e 's/(([Tt]oken|[Pp]ass(word|wd)|[Ss]ecret)(: Invalid value)?[=:]? *)\\"([^\\]|\\[^"])*\\"/\1***/g' \
		-e 's/(([Tt]oken|[Pp]ass(word|wd))[=:] *)"[^"]*"/\1***/g' \
		-e 's/K10[0-9a-f]*::[^[:space:]"]*/***/g' \
		-e 's/(^|[^a-z0-9.])[a-z0-9]{6}\.[a-z0-9]{16}([^a-z0-9.]|$)/\1***\2/g' \
		-e 's/([Bb]earer|--[a-z0-9-]*(token|password|secret|secret-key)) +[^[:space:]]+/\1 ***/g' \
		-e 's/(([Tt]oken|TOKEN|[Pp]ass(word|wd)|PASS(WORD|WD)|[Ss]ecret|SECRET)([-_]?([Kk]ey|KEY))?\\?"?[=:] *)\\?"?[^[:space:]"]+/\1***/g' |
		awk '{
			for (rest = $0; match(rest, /[A-Za-z0-9+\/=_-]+/); rest = substr(rest, RSTART + RLENGTH)) {
				word = substr(rest, RSTART, RLENGTH)
				is_mixed = word ~ /[a-z]/ && word ~ /[A-Z]/ && word !~ /^\/(etc|var|opt|usr|run|srv)\//
				is_random = word ~ /[0-9]/ && word ~ /^[0-9a-f]*$/ || is_mixed && word ~ /[0-9]|=$/
				printf "%s%s", substr(rest, 1, RSTART - 1), (length(word) >= 20 && is_random ? "***" : word)
			}
			print rest
		}'
}

log_line() { # pod|docker|unit NAME
	as_json "$(read_log "$@" | telling_line | without_secrets)"
}

kubelet_age_s() { # print the age of the oldest kubelet process, since its forks have its name; fails if there is none
	grep -slx kubelet /proc/[0-9]*/comm | while read -r process; do
		{ read -r stat <"${process%comm}stat"; } 2>/dev/null || continue
		# shellcheck disable=SC2086 # split into words on purpose
		set -- ${stat##*) }
		[ "$1" = Z ] || echo $(($(uptime_s) - ${20} / 100))
	done | sort -n | tail -n 1 | grep .
}

is_kubelet_active() { # OpenShift before 4.6 runs kubelet as hyperkube
	[ "$(briefly systemctl is-active kubelet 2>/dev/null)" = active ]
}

service_state() {
	case $service in
	'') echo unknown ;;
	kubelet) # a misconfigured kubelet runs for a moment after each restart
		if age_s=$(kubelet_age_s); then
			[ "$age_s" -ge 3 ] || { sleep 2 && kubelet_age_s >/dev/null; }
		else
			is_kubelet_active && sleep 2 && is_kubelet_active
		fi && echo up || echo down
		;;
	*)
		case $(briefly systemctl is-active "$service" 2>/dev/null) in
		active | reloading) echo up ;;
		activating) if briefly systemctl show -p SubState "$service" 2>/dev/null | grep -q auto-restart; then echo down; else echo up; fi ;;
		inactive | failed | deactivating) echo down ;;
		*) echo unknown ;;
		esac
		;;
	esac
}

runtime_state() {
	state=unknown
	for client in ${uses_runtime:+crictl ctr docker}; do
		can_use_client "$client" || continue
		case $client in
		ctr) briefly ctr -n k8s.io tasks list -q ;;
		*) briefly "$client" ps -q ;;
		esac >/dev/null 2>&1
		case $? in 0) echo up && return ;; 124) ;; *) state=down ;; esac # a timeout may only mean a busy node
	done
	echo $state
}

call_api() { # PATH [BODY]: print the response or the error. Returns 0 if it succeeded, 1 for an HTTP error, 2 without a response
	if [ -n "$kubectl" ]; then
		[ $# -eq 1 ] && verb="get" || verb="create -f -"
		# shellcheck disable=SC2086 # split into words on purpose
		answer=$(unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY && printf '%s' "${2:-}" | briefly $kubectl $verb --raw "$1" 2>&1) && code=0 || code=2
		case $code$answer in 2*'Error from server'* | 2*Unauthorized*) code=1 ;; esac
	else
		[ $# -eq 1 ] || set -- "$1" -H 'Content-Type: application/json' -d "$2"
		where=$api_url$1
		shift
		answer=$(curl -q -sS -g -m $PROBE_S --noproxy '*' -A holdfast --cacert "$api_ca" --cert "$api_cert" --key "$api_key" \
			"$@" -w '\n%{http_code}' "$where" 2>&1 </dev/null)
		case ${answer##*"$LINE"} in 2??) code=0 ;; 000) code=2 ;; *) code=1 ;; esac
		answer=${answer%"$LINE"*}
	fi
	printf '%s\n' "$answer"
	return "$code"
}

webhook_configuration() { # WEBHOOK: print KIND/NAME of the object that has it
	for kind in validatingwebhookconfiguration mutatingwebhookconfiguration; do
		call_api "/apis/admissionregistration.k8s.io/v1/${kind}s" | tr -d ' \n' | awk -v kind=$kind -v hook="\"name\":\"$1\"" '{
			count = split($0, items, /"metadata":[{]"name":"/)
			for (each = 2; each <= count; each++)
				if (index(substr(items[each], index(items[each], "\"webhooks\":[")), hook))
					print kind "/" substr(items[each], 1, index(items[each], "\"") - 1)
		}'
	done | head -n 1
}

api_fields() {
	[ -n "$kubectl${api_url:-}" ] || { echo '"api":"unknown"' && return; }
	response=$(call_api /readyz)
	case $?:$response in
	0:*) state=up ;;
	1:*Unauthorized* | 1:*Forbidden*) state=unknown ;;
	1:* | 2:*'timed out'* | 2:) state=unready ;;
	2:*refused* | 2:*"onnect to"* | 2:*"onnection reset"*) state=down ;;
	*) state=unknown ;; # Holdfast's own tool or credentials failed
	esac
	printf '"api":"%s"' $state
	if [ $state != up ]; then
		failed_checks=$(printf '%s\n' "$response" | grep -o '\[-\][A-Za-z0-9/_-]*' | sed 's/^...//' | tr '\n' ' ')
		# shellcheck disable=SC2086 # split into words on purpose
		line=$(log_line $api_log)
		[ $state = down ] && [ -n "$line" ] ||
			line=$(as_json "$(printf '%s' "${failed_checks:+/readyz fails: }${failed_checks:-$response}" | head -n 1 | without_secrets)")${line:+"; $line"}
		printf ',"api_log":"%s"' "$line"
		return
	fi
	response=$(call_api "$DRY_RUN" "$DRY_OBJECT")
	webhook=$(printf '%s\n' "$response" | sed -n 's/.*failed calling webhook \\*"\([A-Za-z0-9._-]*\).*/\1/p' | head -n 1)
	[ -z "$webhook" ] || printf ',"webhook":"%s","webhook_configuration":"%s","api_log":"%s"' "$webhook" \
		"$(as_json "$(webhook_configuration "$webhook")")" \
		"$(as_json "$(printf '%s\n' "$response" | sed -n 's/.*\(failed calling webhook\)/\1/p' | head -n 1 | sed -e 's/","code":.*//' -e 's/"}\].*//' -e 's/\\"/"/g' | without_secrets)")"
}

data_fields() { # check a stopped member's database with etcd's own tool, which only reads it
	[ -z "$etcd_responds" ] || { echo '"data":"unknown"' && return; }
	# shellcheck disable=SC2086 # split into words on purpose
	printf '"etcd_log":"%s",' "$(log_line $etcd_log)"
	response=""
	[ -z "$tool" ] || [ "$db_size" = 0 ] ||
		response=$(ETCDCTL_API=3 briefly env "$tool" snapshot status "$data_dir/member/snap/db" -w json 2>&1 </dev/null)
	case $response in
	*'"totalKey"'*) printf '"data":"sound","revision":%s' "$(printf '%s' "$response" | number revision)" ;;
	*'panic: '* | *'unexpected fault'* | *'invalid database'* | *'integrity check failed'* | *'checksum error'* | *'file size too small'*)
		echo '"data":"damaged"'
		;;
	*) echo '"data":"unknown"' ;;
	esac
}

health_report() { # print the probes' results as JSON. They run at once, because each may time out
	api_fields >api.probe &
	data_fields >data.probe &
	runtime_state >runtime.probe &
	state=$(service_state) line=""
	wait
	[ "$state" != down ] || line=$(log_line unit "$service")
	device=$(ip -o route show default 2>/dev/null | sed -n 's/.* dev \([A-Za-z0-9_.-]*\).*/\1/p' | head -n 1)
	printf '{"service":"%s","service_log":"%s","runtime":"%s","device":"%s",%s,%s}' "$state" "$line" "$(cat runtime.probe)" \
		"$device" "$(cat api.probe)" "$(cat data.probe)"
	rm -f api.probe data.probe runtime.probe
}
