# shellcheck shell=sh disable=SC2154 # see health.sh for the variables
# Report what Kubernetes knows about its Nodes, and about the pods and workloads in kube-system. Needs health_api.sh.

table_rows() { # API_PATH RESOURCE: print the rows as kubectl does, which is far less to transfer than the objects
	if [ -n "$kubectl" ]; then
		# shellcheck disable=SC2086 # split into words on purpose
		(unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY && briefly $kubectl get "$2" -n kube-system --no-headers 2>/dev/null)
		return
	fi
	request_api -m "$PROBE_S" -H 'Accept: application/json;as=Table;v=v1;g=meta.k8s.io' \
		"$api_url/$1/namespaces/kube-system/$2?includeObject=None&resourceVersion=0"
	case $reply in *'"columnDefinitions"'*200) ;; *) return 1 ;; esac
	printf '%s\n' "$reply" | awk -v 'RS={' 'sub(/^"cells":\[/, "") { sub(/\n.*/, ""); gsub(/"/, ""); gsub(/[],]/, " "); print }'
}

json_objects() { # print each object of the JSON on standard input on a line of its own
	sed -e 's/^ *//' -e 's/": /":/' | tr -d '\n' | tr '{' '\n'
}

node_conditions() { # print the number of Nodes, and those with each bad condition. At most 100 are read
	fetch_api '/api/v1/nodes?limit=100' || return
	printf '%s\n' "$response" | json_objects | awk -F '"' '
		is_metadata && $2 == "name" { name = $4; count++ }
		{ is_metadata = /"metadata":$/ }
		/^"type":"Ready","status":"[FU]|^"type":"([A-Za-z]+Pressure|NetworkUnavailable)","status":"True"/ {
			type = $4 == "Ready" ? "NotReady" : $4
			if (++affected[type] <= 3) names[type] = names[type] (affected[type] > 1 ? "," : "") "\"" name "\""
		}
		END {
			printf "\"nodes\":%d,\"conditions\":[", count
			for (type in affected) printf "%s{\"type\":\"%s\",\"count\":%d,\"nodes\":[%s]}", (n++ ? "," : ""), type, affected[type], names[type]
			printf "]"
		}'
}

probe_aggregated_apis() { # an unavailable one stalls the deletion of namespaces, and the garbage collector
	fetch_api '/apis/apiregistration.k8s.io/v1/apiservices?labelSelector=%21kube-aggregator.kubernetes.io/automanaged' || return 0
	case $response in *'"False"'*) ;; *) return 0 ;; esac
	proof aggregation failed "$(printf '%s\n' "$response" | json_objects | awk -F '"' '
		is_metadata && $2 == "name" { name = $4 }
		{ is_metadata = /"metadata":$/ }
		/^"type":"Available","status":"False"/ && match($0, /"reason":"[A-Za-z]*/) {
			printf "%s%s (%s)", (count++ ? ", " : ""), name, substr($0, RSTART + 10, RLENGTH - 10)
		}')"
}

idle_workloads() { # print "KIND NAME AGE" for the workloads that want pods, and have none that is ready
	cat "$probes/rows.deployments" "$probes/rows.statefulsets" "$probes/rows.daemonsets" | awk '
		{ for (age = 4; age < NF && $age !~ /^([0-9]+[smhdy])+$/; age++) continue }
		$1 == "daemonset" && $3 > 0 && $5 == "0" || $3 ~ /^0\/[1-9]/ { print $1, $2, $age }
	' | head -n 5
}

troubled_pods() { # print "NAME IS_READY STATUS RESTARTS AGE" for a few pods that are not ready or have just restarted
	awk '
		$1 != "pod" { idle[$2]; next }
		$3 !~ /^[0-9]+\/[0-9]+$/ || $4 == "Completed" { next }
		{ split($3, ready, "/"); is_ready = ready[1] == ready[2]; has_restarted = sub(/^\(/, "", $6); group = "" }
		is_ready && !(has_restarted && $6 ~ /^([0-9]+s|[0-9]m)/) && $4 != "Terminating" { next }
		$2 ~ /^(etcd|kube-(apiserver|controller-manager|scheduler))-/ { group = "static " is_ready }
		{ for (name in idle) if (index($2, name "-") == 1) group = name }
		++shown[group] <= 2 { print $2, (is_ready ? "true" : "false"), $4, $5 + 0, $6 }
	' "$probes/idle" "$probes/rows.pods"
}

pod_warning() { # NAME: print its last warning Event, preferably of a liveness probe. No log has those
	call_api "/api/v1/namespaces/kube-system/events?fieldSelector=type%3DWarning,involvedObject.name%3D$1" | awk '{
		for (; match($0, /"message": *"([^"\\]|\\.)*"/); $0 = substr($0, RSTART + RLENGTH))
			if (last !~ /Liveness/ || substr($0, RSTART, RLENGTH) ~ /Liveness/) last = substr($0, RSTART, RLENGTH - 1)
	} END { sub(/^"message": *"/, "", last); gsub(/\\n/, " ", last); gsub(/\\"/, "\"", last); print last }'
}

describe_pod() { # NAME IS_READY STATUS RESTARTS AGE
	last=$([ "$4" = 0 ] || call_api "/api/v1/namespaces/kube-system/pods/$1" | json_objects | grep '^"exitCode":[1-9]' | tail -n 1)
	warning=""
	if [ "$2" = false ] || [ "$4" -ge 3 ]; then warning=$(quoted "$(pod_warning "$1")"); fi
	printf '{"name":"%s","is_ready":%s,"status":"%s","restarts":%s,"age":"%s","exit_code":%s,"exit_reason":"%s","warning":"%s"}\n' \
		"$1" "$2" "$(as_json "$3")" "$4" "$(as_json "$5")" "$(printf '%s' "$last" | number exitCode)" "$(first_text reason "$last")" "$warning"
}

save_rows() { # API_PATH KIND
	rows=$(table_rows "$1" "$2s") || : >"$probes/unread"
	with_lines "$rows" printf "$2 %s\n" >"$probes/rows.$2s"
}

probe_cluster() { # reports nothing unless every list was read
	PROBE_S=3
	probe_aggregated_apis &
	save_rows api/v1 pod &
	for kind in deployment statefulset daemonset; do save_rows apis/apps/v1 $kind & done
	conditions=$(node_conditions) || : >"$probes/unread"
	wait
	[ ! -e "$probes/unread" ] || return 0
	idle_workloads >"$probes/idle"
	troubled_pods >"$probes/troubled"
	while read -r name is_ready status restarts age; do
		describe_pod "$name" "$is_ready" "$status" "$restarts" "$age" >"$probes/pod.$name" &
	done <"$probes/troubled"
	wait
	awk '{ printf "{\"kind\":\"%s\",\"name\":\"%s\",\"age\":\"%s\"}\n", $1, $2, $3 }' "$probes/idle" >"$probes/workload.all"
	printf '"cluster":{%s,"workloads":[%s],"pods":[%s]}\n' "$conditions" "$(joined workload)" "$(joined pod)" >"$probes/field.cluster"
}
