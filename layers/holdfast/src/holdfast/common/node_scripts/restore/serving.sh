# shellcheck shell=sh disable=SC2034,SC2154,SC2016 # the caller sets the variables
# List the workloads and Services without a ready pod, the workloads that cannot create pods, the silent Nodes, the
# kubelets without a Node, and the pending serving certificates. Changes nothing.
# The lists are filtered here, because a large cluster's exceed any transport's output.
# Variables: api_url, api_ca, api_cert, api_key, limit_s, since. Unless that is 0, it is the revision of a restore: the
# script then waits for the applications, and accepts no older status or Lease without asking kubelet.
# Events count only if they are newer than the revision events_since (default: since).
# Without api_url, the kubeconfig in api_config has the URL.
[ -n "${api_url:-}" ] || api_url=$(kubeconfig_field "$api_config" server) || give_up api_not_ready "cannot read $api_config"
last_s=$(($(uptime_s) + limit_s))
# The node controller's grace period, and how many kubelets are asked for their pods.
SILENCE_S=50 MAX_ASKED=50

read_list() { # PATH [HEADER]: print each JSON object of each page on a line of its own
	token=""
	while left_s=$((last_s - $(uptime_s))) && [ "$left_s" -gt 0 ]; do
		page=$(api_curl -m "$left_s" -H "${2:-Accept: application/json}" "$api_url$1limit=1000&continue=$token")
		[ "$(api_status "$page")" = 200 ] || { printf '%s\n' "$(api_error "$page")" >>failure && return; }
		case ${2:+table}$page in table'{"kind":"Table"'* | '{'*) ;; *) echo "the API server returned no table" >>failure && return ;; esac
		printf '%s\n' "$page" | tr '{' '\n' | grep -v '^["}][f.k,}][:"},]'
		token=$(printf '%.2000s' "$page" | sed -n '1s/^[^[]*"continue":"\([^"]*\)".*/\1/p')
		[ -n "$token" ] || return 0
	done
	echo "the lists could not be read within $limit_s s" >>failure
}

TEXT='function text(name) { return match($0, "\"" name "\":\"[^\"]*") ? substr($0, RSTART + length(name) + 4, RLENGTH - length(name) - 4) : "" }'

read_rows() { # KIND PATH: print KIND, namespace, UID, revision, time of the last write, controller and the table's cells
	read_list "$2?" 'Accept: application/json;as=Table;v=v1;g=meta.k8s.io' | awk -v kind="$1" -v OFS=, "$TEXT"'
		function flush() { if (cells != "") print kind, namespace, uid, revision, time, owner, cells }
		/^"cells":\[/ { flush(); cells = substr($0, 10); sub(/\].*/, "", cells); gsub(/"/, "", cells); uid = time = owner = "" }
		/^"name":/ && uid == "" { namespace = text("namespace"); uid = text("uid"); revision = text("resourceVersion") }
		/^"apiVersion":"apps\/.*"controller":true/ { owner = tolower(text("kind")) "/" text("name") }
		/^"manager":/ && text("time") > time { time = text("time") }
		END { flush() }' >"rows.$1"
}

read_reporters() { # a kubelet without a Node has no Lease, but still posts Events
	read_list '/api/v1/events?fieldSelector=source%3Dkubelet&' | awk -v since="${events_since:-$since}" "$TEXT"'
		/^"name":/ { revision = text("resourceVersion") }
		/^"component":"kubelet"/ && revision + 0 > since + 0 { print "reporter," text("host") }' | sort -u >rows.reporter
}

read_refusals() { # a rollback that cannot create pods keeps its ready ones, and shows only in its controller's Events
	read_list '/api/v1/events?fieldSelector=reason%3DFailedCreate&' | awk -v since="${events_since:-$since}" "$TEXT"'
		/^"name":/ { revision = text("resourceVersion") }
		/^"kind":"(ReplicaSet|StatefulSet|DaemonSet)"/ && revision + 0 > since + 0 {
			kind = tolower(text("kind")); name = text("name")
			if (sub(/^replicaset/, "deployment", kind)) sub(/-[^-]*$/, "", name)
			print "refused," text("namespace") "/" kind "/" name
		}' | sort -u >rows.refused
}

read_targets() { # print each Service, and each of its addresses: a pod's UID, or "external"
	read_list '/api/v1/endpoints?' | awk "$TEXT"'
		function flush() { if (has_address) print "target," service ",external"; has_address = 0 }
		previous ~ /^"metadata":$/ && text("namespace") != "" { flush(); service = text("namespace") "/" text("name"); print "service," service }
		/^"ip":/ { flush(); has_address = 1 }
		/^"kind":"Pod"/ && has_address { has_address = 0; print "target," service "," text("uid") }
		{ previous = $0 }
		END { flush() }' >rows.target
}

ask_kubelets() { # about the ready pods whose status is from before the restore
	: >rows.kubelet
	left_s=$((last_s - $(uptime_s)))
	[ "$left_s" -gt 0 ] || return 0
	awk -F , -v since="$since" '
		$1 == "heard" { heard[$2]; next }
		$4 + 0 <= since + 0 && $13 in heard && !asked[$13]++ { print $13 }' rows.heard rows.pod | head -n $MAX_ASKED >asked
	while read -r name; do
		api_curl -m $((left_s < 4 ? left_s : 4)) "$api_url/api/v1/nodes/$name/proxy/runningpods/" | tr '{' '\n' | awk -v name="$name" "$TEXT"'
			text("uid") != "" { print "runs," text("uid") }
			$0 == "200" { print "answered," name }' >"kubelet.$name" &
	done <asked
	wait
	while read -r name; do cat "kubelet.$name"; done <asked >rows.kubelet
}

find_faults() { # print a line "LIST ITEM" for each
	cat rows.heard rows.kubelet rows.refused rows.node rows.reporter rows.csr rows.pod rows.deployment rows.statefulset rows.daemonset rows.target | awk -F , -v since="$since" '
		$1 == "heard" || $1 == "runs" || $1 == "answered" || $1 == "refused" { known[$1, $2]; next }
		$1 == "node" { known[$1, $7]; if (!(("heard", $7) in known)) print "silent", $7; next }
		$1 == "reporter" { if ($2 ~ /^[a-z0-9][a-z0-9.-]*$/ && !(("node", $2) in known)) print "unregistered", $2; next }
		$1 == "csr" {
			is_from_node = sub(/^system:node:/, "", $10) && ("node", $10) in known && $7 ~ /^[a-z0-9][a-z0-9.-]*$/
			if ($9 == "kubernetes.io/kubelet-serving" && $NF == "Pending" && is_from_node) print "requests", $10 "/" $7
			next
		}
		$1 == "pod" {
			if (sub(/^replicaset/, "deployment", $6)) sub(/-[^-]*$/, "", $6)
			split($8, containers, "/")
			if ($9 != "Running" || containers[1] != containers[2] || !(("heard", $13) in known)) next
			if ($4 + 0 > since + 0 || ("runs", $3) in known) ready[$2 "/" $6]
			else if (!(("answered", $13) in known)) unconfirmed[$2 "/" $6]
			else next
			may_serve[$3]
			next
		}
		$1 == "service" { services[++count] = $2; next }
		$1 == "target" { has_targets[$2]; if ($3 == "external" || $3 in may_serve) served[$2]; next }
		{ name = $2 "/" $1 "/" $7 }
		("refused", name) in known { # the Event outlasts the fault, so the workload must still lack pods
			split($8, counts, "/")
			wanted = $1 == "daemonset" ? $8 : counts[2]
			present = $1 == "daemonset" ? $11 : $1 == "deployment" ? $9 : counts[1]
			if (present + 0 < wanted + 0) print "blocked", name
		}
		$8 !~ /(^|\/)0$/ && !(name in ready) { print (name in unconfirmed ? "unconfirmed" : "idle"), name }
		END { # those with pods come first, because the others may never have had any
			for (n = 1; n <= count; n++) if (!(services[n] in served) && services[n] in has_targets) print "services", services[n], "starting"
			for (n = 1; n <= count; n++) if (!(services[n] in has_targets)) print "services", services[n]
		}'
}

check() { # fails unless every list was read
	rm -f failure # each reader that fails appends a line
	read_rows lease /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases &
	read_rows node /api/v1/nodes &
	read_rows pod /api/v1/pods &
	read_rows csr /apis/certificates.k8s.io/v1/certificatesigningrequests &
	for kind in deployment statefulset daemonset; do read_rows $kind /apis/apps/v1/${kind}s & done
	read_reporters &
	read_refusals &
	read_targets &
	recently=$(date -u -d "@$(($(date +%s) - SILENCE_S))" +%Y-%m-%dT%H:%M:%SZ)
	wait
	[ ! -e failure ] || return 1
	awk -F , -v since="$since" -v recently="$recently" '
		$4 + 0 > since + 0 && ($5 == "" || $5 >= recently) { print "heard," $7 }' rows.lease >rows.heard
	ask_kubelets
	find_faults >faults
}

listed() { # LIST: print its first items and their number as a JSON field
	awk -v list="$1" '
		$1 == list && ++count && length(items) < 3000 { items = items (count > 1 ? "," : "") "\"" $2 "\"" }
		END { printf "\"%s\":{\"count\":%d,\"first\":[%s]},", list, count, items }' faults
}

silent_labels() { # print those of the first silent Node
	name=$(sed -n 's/^silent //p' faults | head -n 1)
	[ -z "$name" ] || api_curl -m 2 "$api_url/api/v1/nodes/$name" | sed -n '1s/^[^{]*{[^{]*{[^{]*"labels":{\([^}]*\)}.*/\1/p' |
		awk 'length < 5000'
}

rm -f faults
while began_s=$(uptime_s) && check; do
	if [ "$since" = 0 ] || ! grep -q -e '^idle' -e '^blocked' -e '^silent' -e '^services .* starting' faults; then break; fi
	[ $((2 * $(uptime_s) - began_s + 3)) -lt $last_s ] || break
	say "$(grep -c '^idle' faults) workloads have no ready pod yet"
	sleep 2
done
rm -f rows.* kubelet.* asked
[ -e faults ] || give_up api_not_ready "$(head -n 1 failure | cut -c 1-200)"
result "{$(for list in idle unconfirmed services blocked silent unregistered requests; do listed $list; done)\"labels\":{$(silent_labels)}}"
