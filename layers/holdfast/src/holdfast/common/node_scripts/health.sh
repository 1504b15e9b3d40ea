# shellcheck shell=sh disable=SC2154 # restore/facts.sh and its caller set the variables
# Probe a node's control plane, without changing it. Needs the other health_*.sh. The probes run at once,
# because each may time out, and each writes its part of the report to a file in $probes.
#
# Variables: service (the unit that keeps the control plane running, or empty), uses_runtime (1 or empty), etcd_responds
# (1 or empty), etcd_log and api_log ("pod NAME", "docker NAME", "unit NAME", or empty). The API server is reached with
# kubectl (a command line) or else with api_url, api_ca, api_cert and api_key.
# Optional: runtime_unit, etcd_service (a unit besides `service`), clients_config (a kubeconfig), node_name,
# scheduler_namespace, cached_etcd (the URL of the API server's etcd), has_no_leader and service_is_etcd (1 or empty),
# and lines of ports (HOST:PORT), images, recorded_files and own_certificates ("ADDRESS PATH").
PROBE_S=4
# A step may return 22,000 bytes, some of which are for the other facts.
REPORT_BYTES=16000 TAIL_BYTES=12000
# A process that is younger may be about to crash again.
SETTLED_S=30
# The former runs of an older one no longer matter.
STEADY_S=900

briefly() { # COMMAND...
	if command -v timeout >/dev/null; then timeout $PROBE_S "$@"; else "$@"; fi
}

read_process() { # /proc/PID: set $its_age_s and $its_state; fails if it has exited
	{ read -r stat <"$1/stat" && read -r up _ </proc/uptime; } 2>/dev/null || return
	# shellcheck disable=SC2086 # split into words on purpose
	set -- ${stat##*) }
	its_age_s=$((${up%.*} - ${20} / 100)) its_state=$1
	[ "$1" != Z ]
}

find_process() { # NAME: set $age_s, $pid and $state for the oldest process, since its forks have its name
	age_s=0 pid=0 state=stopped short_name=$1
	while [ ${#short_name} -gt 15 ]; do short_name=${short_name%?}; done
	find_processes "$short_name"
	for listed in $found_processes; do
		read_process "$listed" || continue
		[ $state = stopped ] || [ "$its_age_s" -gt "$age_s" ] || continue
		age_s=$its_age_s pid=${listed#/proc/} state=running
		[ "$its_state" != T ] || state=frozen
	done 2>/dev/null
	[ $state != stopped ]
}

record_program() { # NAME SOURCE [ATTEMPT [COMPLAINT]]: uses the variables of find_process
	printf '"%s":{"state":"%s","pid":%s,"age_s":%s,"source":"%s","restarts":%s,"kubelet_log":"%s"}\n' \
		"$1" "$state" "$pid" "$age_s" "$2" "${3:-0}" "${4:+$(quoted "$4")}" >"$probes/program.$1"
}

has_container() { # NAME: a program may have another name than its container, as hyperkube has
	[ -n "$runtime_client" ] || return 1
	# shellcheck disable=SC2034 # used by running_in
	for pod_namespace in kube-system "openshift-$1"; do
		running_in "$runtime_client" "$1" 2>/dev/null | grep -q . && return
	done
}

probe_program() { # NAME pod|docker|unit SOURCE
	find_process "$1" || ! has_container "$1" || state=running age_s=$SETTLED_S
	[ $state != stopped ] || [ "$2" != unit ] || state=unknown # it may be part of the unit's own process
	attempt="" complaint=""
	if [ "$2" = pod ]; then
		find_pod_logs "$3"
		# shellcheck disable=SC2034 # used by read_log
		[ "$age_s" -lt $STEADY_S ] || former_log=""
		attempt=${newest_log##*/} # kubelet names the file after the number of restarts
		attempt=${attempt%%[!0-9]*}
		[ $state != stopped ] || complaint=$(pod_complaint "$1")
	fi
	[ "$2 $3" = "unit $service" ] || save_tail "$2" "$3"
	record_program "$1" "$2 $3" "$attempt" "$complaint"
}

is_kubelet_active() { # OpenShift before 4.6 runs kubelet as hyperkube
	[ "$(briefly systemctl is-active kubelet 2>/dev/null)" = active ]
}

unit_state() { # UNIT
	if [ "$1" = kubelet ]; then # a misconfigured kubelet runs for a moment after each restart
		if find_process kubelet; then
			[ "$age_s" -ge 3 ] || { sleep 2 && find_process kubelet; }
		else
			is_kubelet_active && sleep 2 && is_kubelet_active
		fi && echo up || echo down
		return
	fi
	case $(briefly systemctl is-active "$1" 2>/dev/null) in
	active | reloading) echo up ;;
	activating) if briefly systemctl show -p SubState "$1" 2>/dev/null | grep -q auto-restart; then echo down; else echo up; fi ;;
	inactive | failed | deactivating) echo down ;;
	*) echo unknown ;;
	esac
}

probe_service() {
	verdict=$(unit_state "$service")
	find_process "${service%.service}" || state=unknown
	save_tail unit "$service"
	record_program service "unit $service"
	printf '"service":"%s"\n' "$verdict" >"$probes/field.service"
}

probe_runtime() { # set $runtime_state, and $runtime_client to the client that reaches the runtime
	runtime_state=unknown runtime_client="" has_timed_out=""
	for client in ${uses_runtime:+crictl ctr docker}; do
		can_use_client "$client" || continue
		case $client in
		ctr) briefly ctr -n k8s.io tasks list -q ;;
		*) briefly "$client" ps -q ;;
		esac >/dev/null 2>&1
		case $? in
		0) runtime_state=up runtime_client=$client && return ;;
		124) has_timed_out=1 ;;
		*) runtime_state=down ;;
		esac
	done
	[ -n "$has_timed_out" ] || [ $runtime_state = down ] || return 0
	find_process crio || find_process containerd || find_process dockerd
	[ $state = running ] || runtime_state=down # otherwise a timeout may only mean a busy node
	save_tail unit "${runtime_unit:-containerd}"
	record_program runtime "unit ${runtime_unit:-containerd}"
}

missing_images() { # print the pods' images and the sandbox image, if the runtime lacks them. Digests are not checked
	case $runtime_client in
	crictl) briefly crictl images | awk 'NR > 1 { print $1 ":" $2 }' ;;
	ctr) briefly ctr -n k8s.io images list -q ;;
	esac >"$probes/images" 2>/dev/null
	[ -s "$probes/images" ] || return 0
	{
		printf '%s\n' "$images"
		sed -En "s/^[[:space:]]*(sandbox|sandbox_image|pause_image) *= *[\"']([^\"']+).*/\2/p" /etc/containerd/config.toml /etc/crio/crio.conf
	} 2>/dev/null | awk '
		NR == FNR { listed = listed "/" $0 " "; next }
		/:/ && !/@/ && !index(listed, "/" $0 " ")
	' "$probes/images" -
}

find_port_state() { # HOST:PORT [SECONDS]: set $connection. Nothing else counts, so that certificates play no part
	for limit_s in ${2:-1 3}; do # a program that waits for etcd accepts connections, and then uses up the whole limit
		response=$(curl -q -sv -g -m "$limit_s" --noproxy '*' -o /dev/null --url "http://$1/" 2>&1 </dev/null)
		case $?:$response in
		*'> GET '* | 5[256]:*) connection=open && return ;;
		7:*refused*) connection=refused && return ;;
		6:* | 7:* | 28:*) connection=blocked ;;
		*) connection=unknown && return ;;
		esac
	done
}

port_state() { # HOST:PORT [SECONDS]
	find_port_state "$@"
	echo "$connection"
}

probe_port() { # HOST:PORT
	find_port_state "$1"
	printf '"%s":"%s"\n' "$1" "$connection"
}

listening_ports() { # print HOST:PORT for the sockets of the control plane, through which kubelet also checks its health
	briefly ss -Hltnp 2>/dev/null | awk '/"(etcd|kubelet|kube-(apiserver|controller|scheduler))"/ {
		sub(/^(\*|0\.0\.0\.0|\[::\]):/, "127.0.0.1:", $4)
		print $4
	}' | head -n 16
}

unmounted() { # print the mount point on the way to etcd's data that /etc/fstab lists, but that is not mounted
	awk -v data="$(readlink -f "$data_dir" || data_dir_target)/" '
		NR == FNR { mounted[$2]; next }
		{ sub(/\/$/, "", $2) }
		!/^[ \t]*#/ && $2 ~ /^\// && $4 !~ /noauto/ && index(data, $2 "/") == 1 && !($2 in mounted) { print $2; exit }
	' /proc/mounts /etc/fstab 2>/dev/null
}

has_no_inodes() { # a file system that allocates them on demand reports none at all
	briefly df -Pi "$data_dir" 2>/dev/null | awk 'NR == 2 && $2 > 0 && $4 == 0 { found = 1 } END { exit !found }'
}

foreign_certificates() { # an openssl that cannot check an address prints no verdict
	printf '%s\n' "$own_certificates" | while read -r address path; do
		case $(openssl x509 -noout -checkip "$address" -in "$path" 2>/dev/null </dev/null) in *'does NOT match'*) echo "$path" ;; esac
	done
}

missing_programs() { # NAME...: print those that are not installed as JSON strings
	for each in "$@"; do
		shift
		command -v "$each" >/dev/null || set -- "$@" "$each"
	done
	json_strings "$@"
}

probe_host() {
	read_only=false
	[ ! -d "$data_dir" ] || [ -w "$data_dir" ] || read_only=true
	printf '"device":"%s","unmounted":"%s","read_only":%s,"missing_programs":[%s]\n' \
		"$(ip -o route show default 2>/dev/null | sed -n 's/.* dev \([A-Za-z0-9_.-]*\).*/\1/p' | head -n 1)" \
		"$(as_json "$(unmounted)")" $read_only \
		"$(missing_programs kubeadm kubectl journalctl iptables nft ss)"
	[ -z "${recorded_files:-}" ] || printf '"absent":[%s]\n' "$(with_lines "$recorded_files" absent_files)"
	! has_no_inodes || echo '"no_inodes":true'
	[ -z "${own_certificates:-}" ] || printf '"foreign_certificates":[%s]\n' "$(foreign_certificates | as_json_strings)"
	[ -z "${images:-}" ] || printf '"missing_images":[%s]\n' "$(missing_images | as_json_strings)"
	[ -z "${etcd_service:-}" ] || printf '"etcd_service":"%s"\n' "$(unit_state "$etcd_service")"
}

probe_etcd() {
	probe_program etcd "${etcd_log% *}" "${etcd_log#* }"
	[ "$state $etcd_log" != "running pod etcd" ] || start_index >"$probes/field.index"
}

probe_kubernetes() {
	probe_program kube-apiserver "${api_log% *}" "${api_log#* }"
	[ "${api_log% *}" != unit ] || return 0
	for name in kube-controller-manager kube-scheduler; do probe_program $name "${api_log% *}" $name; done
}

probe_data() { # check a stopped member's database with etcd's own tool, which only reads it
	if [ -n "$etcd_responds" ] || [ -z "$tool" ] || [ "$db_size" = 0 ]; then return; fi
	response=$(ETCDCTL_API=3 briefly env "$tool" snapshot status "$data_dir/member/snap/db" -w json 2>&1 </dev/null)
	case $response in
	*'"totalKey"'*) printf '"data":"sound","revision":%s\n' "$(printf '%s' "$response" | number revision)" ;;
	*'panic: '* | *'unexpected fault'* | *'invalid database'* | *'integrity check failed'* | *'checksum error'* | *'file size too small'*)
		echo '"data":"damaged"'
		;;
	esac
}

start_probes() {
	probes=$PWD/probes
	[ ! -e "$probes" ] || rm -rf "$probes"
	mkdir "$probes"
	read_process /proc/1 || its_age_s=$(uptime_s)
	clock=$(date '+%s %z')
	# shellcheck disable=SC2034 # used by health_logs.sh
	booted_at=$((${clock% *} - its_age_s - 1))
	printf '"clock":{"now":%s,"zone":"%s","uptime_s":%s}\n' "${clock% *}" "${clock#* }" "$its_age_s" >"$probes/field.clock"
	probe_api &
	[ -z "${peers:-}${finds_peers:-}" ] || probe_peers &
	[ -z "${digest_at:-}" ] || probe_digest >"$probes/field.digest" &
	[ -z "$service" ] || probe_service &
	count=0
	set -f # an IPv6 address looks like a pattern
	for port in $([ -z "${ports:-}" ] || { echo "$ports" && listening_ports; } | sort -u); do
		count=$((count + 1))
		probe_port "$port" >"$probes/port.$count" &
	done
	set +f
	probe_runtime
	# shellcheck disable=SC2034 # keeps find_tool from waiting for the runtime again
	[ $runtime_state != down ] || clients=none
	probe_host >"$probes/field.host" &
	[ -z "$etcd_log" ] || probe_etcd &
	[ -z "$api_log" ] || probe_kubernetes &
}

joined() { # KIND: print the results of that kind, separated by commas
	separator=""
	for result_file in "$probes/$1".*; do
		[ -f "$result_file" ] || continue
		while IFS= read -r result_line || [ -n "$result_line" ]; do
			printf '%s%s' "$separator" "$result_line"
			separator=,
		done <"$result_file"
	done
}

finish_probes() { # set $health to the report. Call find_tool first
	probe_folders
	probe_data >"$probes/field.data"
	printf '"runtime":"%s","client":"%s"\n' "$runtime_state" "$runtime_client" >"$probes/field.runtime"
	wait
	[ ! -e "$probes/folder.1" ] || echo "\"folders\":[$(joined folder)]" >"$probes/field.folders"
	health="{$(joined field),\"programs\":{$(joined program)},\"ports\":{$(joined port)},\"proofs\":{$(joined proof)},\"peers\":[$(joined peer)]"
	room=$((REPORT_BYTES - ${#health}))
	health="$health,\"tails\":{$(tails_as_json $((room < TAIL_BYTES ? room : TAIL_BYTES)))}}"
	rm -rf "$probes"
}
