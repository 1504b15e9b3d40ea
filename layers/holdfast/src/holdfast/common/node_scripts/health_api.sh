# shellcheck shell=sh disable=SC2154 # see health.sh for the variables
# Test that the cluster works, through the node's API server. The only writes are dry runs.

# An admission webhook may take 30 seconds to fail, and only then does the API server name it.
ADMISSION_S=32
# A leader renews its Lease every few seconds. This is the grace after it has expired, for an election.
ELECTION_S=15
DRY_CONFIGMAP='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"generateName":"holdfast-probe-"}}'
# It meets the restricted Pod Security Standard, whose denial would keep it from the validating webhooks.
DRY_POD='{"apiVersion":"v1","kind":"Pod","metadata":{"generateName":"holdfast-probe-"},"spec":{"containers":[{
"name":"probe","image":"registry.k8s.io/pause:3.10","securityContext":{"runAsNonRoot":true,
"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"seccompProfile":{"type":"RuntimeDefault"}}}]}}'

fetch_api() { # PATH [BODY]: set $response, or the error. Returns 0 if it succeeded, 1 for an HTTP error, 2 without a response
	if [ -n "$kubectl" ]; then
		[ $# -eq 1 ] && verb="get" || verb="create -f -"
		# shellcheck disable=SC2086 # split into words on purpose
		response=$(unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY && printf '%s' "${2:-}" | output_of briefly $kubectl $verb --raw "$1") && return
		case $response in *'Error from server'* | *Unauthorized*) return 1 ;; *) return 2 ;; esac
	fi
	[ $# -eq 1 ] || set -- "$1" -H 'Content-Type: application/json' -d "$2"
	where=$api_url$1
	shift
	request_api -m "$PROBE_S" "$@" "$where"
	response=${reply%"$LINE"*}
	response=${response%"$LINE"}
	case $reply in *"$LINE"2??) ;; *"$LINE"000) return 2 ;; *) return 1 ;; esac
}

call_api() { # PATH [BODY]: print the response of fetch_api. Run it in a subshell
	fetch_api "$@"
	set -- $?
	printf '%s\n' "$response"
	return "$1"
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

proof() { # NAME passed|failed|absent|unknown [DETAIL [HTTP_STATUS]]
	printf '"%s":{"state":"%s","detail":"%s"%s}\n' "$1" "$2" "${3:+$(quoted "$3")}" "${4:+,\"http_status\":$4}" >"$probes/proof.$1"
}

status_message() { # RESPONSE: print the message of a Status, or any other response as it is
	printf '%s\n' "${1:-timed out}" | tr -d '\n' | sed -E -e 's/.*"Failure", *"message": *"(([^"\\]|\\.)*)".*/\1/' -e 's/\\"/"/g'
}

prove_endpoint() { # the server in the administrator's kubeconfig, which is usually a load balancer
	server=$(kubeconfig_field "$clients_config" server 2>/dev/null)
	kubeconfig_field "$clients_config" certificate-authority-data 2>/dev/null | from_base64 >"$probes/ca" 2>/dev/null
	if [ -z "$server" ] || [ ! -s "$probes/ca" ]; then
		proof endpoint unknown "$clients_config has no server with a certificate authority"
		return
	fi
	response=$(curl -q -sS -g -m "$PROBE_S" --noproxy '*' -A holdfast --cacert "$probes/ca" -o /dev/null -w '%{http_code}' \
		--url "${server%/}/version" 2>&1 </dev/null)
	case $response in
	2?? | 401 | 403) proof endpoint passed ;;
	*) proof endpoint failed "$server: $response" ;;
	esac
}

check_administrator() { # the other tests fall back on super-admin.conf, and so would hide that admin.conf is rejected
	[ -n "${api_url:-}" ] || return 0
	response=$(curl_as admin.conf -m "$PROBE_S" "$api_url/api/v1/namespaces/kube-system")
	! is_rejected "$response" || proof administrator failed "$(api_error "$response")" "$(api_status "$response")"
}

prove_admission() { # RESOURCE OBJECT: a denial passes, because it shows that the policy works
	PROBE_S=$((ADMISSION_S + 1))
	fetch_api "/api/v1/namespaces/default/$1?dryRun=All&timeout=${ADMISSION_S}s" "$2" && proof "$1" passed && return
	response=$(status_message "$response")
	case $response in
	*'failed calling webhook "'*)
		webhook=${response#*failed calling webhook \"} PROBE_S=4
		webhook=$(printf '%s' "${webhook%%\"*}" | tr -cd 'A-Za-z0-9._-')
		printf '"webhook":"%s","webhook_configuration":"%s"\n' "$webhook" "$(as_json "$(webhook_configuration "$webhook")")" \
			>"$probes/webhook.$1"
		mv "$probes/webhook.$1" "$probes/field.webhook"
		proof "$1" failed "$response"
		;;
	# A CEL policy also denies requests if it is broken. An expression may fail only for this object, though.
	*'denied request: failed to configure '* | *'denied request: compilation '*) proof "$1" failed "$response" ;;
	*'denied request: '*' resulted in error: '*) proof "$1" unknown "$response" ;;
	*'cannot create resource'* | *Unauthorized* | *'service account'* | *'not found'*) proof "$1" unknown "$response" ;;
	*'denied the request'* | *'denied request'* | *'is forbidden: '*) proof "$1" passed ;;
	*) proof "$1" failed "$response" ;;
	esac
}

report_revisions() { # CACHED_LIST: etcd is read afterwards, so that a sound cache is never ahead of it
	[ -n "${cached_etcd:-}" ] || return 0
	cached=${1#*\"resourceVersion\":} stored=$(post_etcd "${cached_etcd%/}" kv/range '{"key":"AA=="}')
	cached=${cached#*\"} stored=${stored#*\"revision\":\"}
	cached=${cached%%\"*} stored=${stored%%\"*}
	case $cached:$stored in :* | *: | *:*:* | *[!0-9:]*) return 0 ;; esac
	echo "\"cache_revision\":$cached,\"etcd_revision\":$stored"
}

check_pod_cache() { # one Pod that cannot be read empties the cache, and stalls the controllers, while /readyz still passes
	for pause in 0 2; do # the cache also starts again after a lost watch
		[ $pause = 0 ] || sleep $pause
		fetch_api '/api/v1/pods?resourceVersion=0&fieldSelector=metadata.name%3Dholdfast-probe' && {
			report_revisions "$response" >"$probes/field.revisions"
			return
		}
		case $response in *'(re)initializing'* | *InternalError* | *'from server: '* | *'"code":'*500*) ;; *) return 0 ;; esac
	done
	proof cache failed "$(status_message "$response")"
}

read_object() { # PROOF PATH: set $response, or record why the proof cannot be made
	fetch_api "$2" && return
	case $response in *NotFound*) state=absent ;; *) state=unknown ;; esac
	proof "$1" $state "$(status_message "$response")"
	return 1
}

prove_lease() { # PROOF NAMESPACE NAME
	asked_at=$(date +%s)
	read_object "$1" "/apis/coordination.k8s.io/v1/namespaces/$2/leases/$3" || return 0
	response=${response##*\"spec\":}
	case $response in *'"renewTime":'*) renewed=${response#*\"renewTime\":*\"} ;; *) renewed="" ;; esac
	renewed=${renewed%%[!0-9T:-]*}
	renewed=${renewed:+${renewed%T*} ${renewed#*T}}
	case $response in *'"leaseDurationSeconds":'*) lease_s=${response#*\"leaseDurationSeconds\":} ;; *) lease_s="" ;; esac
	lease_s=${lease_s# }
	lease_s=${lease_s%%[!0-9]*}
	if ! renewed_at=$(date -u -d "${renewed:-never}" +%s 2>/dev/null); then
		proof "$1" unknown "its Lease has no time of renewal"
	elif [ $((asked_at - renewed_at)) -le $((${lease_s:-0} + ELECTION_S)) ]; then
		proof "$1" passed
	else
		proof "$1" failed "its Lease was last renewed at ${renewed}Z"
	fi
}

condition_message() { # CONDITION
	printf '%s\n' "$1" | sed -En 's/.*"message": *"(([^"\\]|\\.)*)".*/\1/p'
}

find_condition() { # TYPE CONDITION...: set $condition
	condition="" sought=$1
	shift
	for each in "$@"; do
		case $each in *"\"type\":\"$sought\""* | *"\"type\": \"$sought\""*) condition=$each ;; esac
	done
}

prove_node() {
	read_object node "/api/v1/nodes/$node_name" || return 0
	conditions=$(printf '%s' "$response" | tr '\n{' ' \n')
	with_lines "$conditions" find_condition Ready
	case $condition in
	*'"True"'*) proof node passed ;;
	*) proof node failed "$(condition_message "$condition")" ;;
	esac
	for type in DiskPressure MemoryPressure PIDPressure NetworkUnavailable; do # each keeps new pods off the Node
		with_lines "$conditions" find_condition $type
		case $condition in *'"True"'*) proof $type failed "$(condition_message "$condition")" ;; esac
	done
}

readiness() { # set $state and $response. Without etcd, the request can only time out
	[ -z "${has_no_leader:-}" ] || usual_s=$PROBE_S PROBE_S=1
	fetch_api /readyz
	set -- $?
	PROBE_S=${usual_s:-$PROBE_S}
	case $1:$response in
	0:*) state=up ;;
	1:*Unauthorized* | 1:*Forbidden*) state=unknown ;;
	1:* | 2:*'timed out'* | 2:*timeout* | 2:) state=unready ;;
	2:*refused* | 2:*"onnect to"* | 2:*"onnection reset"*) state=down ;;
	*) state=unknown ;; # Holdfast's own tool or credentials failed
	esac
}

probe_api() {
	[ -n "$kubectl${api_url:-}" ] || return 0
	[ -z "$etcd_responds" ] || PROBE_S=10 # it may only be busy
	[ -n "$kubectl" ] || hold_identity admin.conf
	readiness
	echo "\"api\":\"$state\"" >"$probes/field.api"
	if [ $state != up ]; then
		failed_checks=$(printf '%s\n' "$response" | grep -o '\[-\][A-Za-z0-9/_-]*' | sed 's/^...//' | tr '\n' ' ')
		proof readiness failed "${failed_checks:+/readyz fails: }${failed_checks:-$(status_message "$response")}"
		return
	fi
	[ -z "${clients_config:-}" ] || prove_endpoint &
	[ -z "${clients_config:-}" ] || check_administrator &
	prove_admission pods "$DRY_POD" &
	prove_admission configmaps "$DRY_CONFIGMAP" &
	check_pod_cache &
	probe_cluster &
	prove_lease kube-scheduler "${scheduler_namespace:-kube-system}" kube-scheduler &
	prove_lease kube-controller-manager kube-system kube-controller-manager &
	[ -z "${node_name:-}" ] || prove_node &
	wait
}
