# shellcheck shell=sh disable=SC2034,SC2154 # frames.sh, host.sh, k3s_settings.sh and k3s_sqlite.sh come before this script
# Survey a K3s or RKE2 node. Read-only; omits whatever is unreadable, and never prints the token.
#
# Variables: product (k3s or rke2), tool_names.
PATH=$PATH:/opt/rke2/bin
configuration=/etc/rancher/$product

# Print the server's /proc/PID. K3s names the process after its role, and both K3s and RKE2 hide their arguments.
server_process() {
	for name in "$product-server" "$product"; do
		for each in $(processes "$name"); do
			if [ "$name" != "$product" ] || tr '\0' ' ' <"$each/cmdline" | grep -qE '(^| )server( |$)'; then
				echo "$each"
				return
			fi
		done
	done
}

open_database() { # print the database that the server or RKE2's etcd has open
	for each in $server $(processes etcd); do
		ls -l "$each/fd" # one call for all descriptors, because there may be thousands
	done 2>/dev/null | sed -n -e 's/state\.db (deleted)$/state.db/' -e 's/.* -> //p' |
		grep -E '/server/db/(etcd/member/snap/db|state\.db)$' | sort | head -n 1
}

named_units() { # print the server units that K3s's installer has written with INSTALL_K3S_NAME, unless there is a usual one
	[ "$product" = k3s ] && [ ! -f "$root/etc/systemd/system/k3s.service" ] || return 0
	grep -lE '^([[:space:]]*|ExecStart=[^ ]* +)server( |$)' "$root"/etc/systemd/system/k3s-*.service
}

service_name() { # print the unit of the process, or else the installed or default one, without ".service"
	found=$(if [ -n "$server" ]; then cat "$server/cgroup"; else named_units; fi |
		sed -n "s|.*/\(${product}[^/]*\)\.service\(/.*\)\{0,1\}\$|\1|p" | head -n 1)
	case $found:$product in :k3s) echo k3s ;; :*) echo "$product-server" ;; *) echo "$found" ;; esac
}

configured() { # NAME: print its value
	printf '%s\n' "$settings" | setting "$1"
}

datastore() {
	case $database in */member/snap/db) echo etcd && return ;; */state.db) echo sqlite && return ;; esac
	if [ "$(configured disable-etcd)" = true ]; then
		echo elsewhere
	elif [ -n "$(configured datastore-endpoint)" ]; then
		echo other
	elif [ -d "$root$etcd_data/member" ]; then
		echo etcd
	elif [ -f "$root$data/server/db/state.db" ]; then
		echo sqlite
	elif [ -n "$server" ]; then
		echo none
	fi
}

rancher_agent() { # if Rancher created the cluster, print the state of its agent: "runs" or "stopped"
	[ -f "$root$configuration/config.yaml.d/50-rancher.yaml" ] || return 0
	if [ -n "$(processes rancher-system-)" ]; then echo runs; else echo stopped; fi # process names are cut to 15 bytes
}

rancher_url() { # the file also has the agent's token, so print nothing else
	grep -o 'server: *https://[][A-Za-z0-9.:_-]*' "$root/var/lib/rancher/agent/rancher2_connection_info.json" |
		sed -n 's/server: *//p' | head -n 1
}

snapshot_times() { # print the creation times of the server's own snapshots, taken from their file names
	for each in "$root$folder"/*; do
		case ${each##*/} in holdfast-*) ;; *) echo "${each%.zip}" | sed -n 's/.*-\([0-9]\{10\}\)$/\1/p' ;; esac
	done | sort -n
}

is_pinned() { # FOLDER: whether it is a link or a mount point
	[ -L "$1" ] || { [ -d "$1" ] && cut -d ' ' -f 5 /proc/self/mountinfo | grep -qxF "$(readlink -f "$1")"; }
}

agent() { # if the machine has joined as an agent, print its kubelet's kubeconfig and the URL of its server
	[ -z "$server" ] || return 0
	of_agent=$(unit=$product-agent settings)
	agent_data=$(printf '%s\n' "$of_agent" | setting data-dir)
	agent_data=${agent_data:-/var/lib/rancher/$product}
	if [ -e "$root$agent_data/server/token" ] || [ -d "$root$agent_data/server/db" ]; then return 0; fi
	[ -f "$root$agent_data/agent/kubelet.kubeconfig" ] || return 0
	echo "agent-kubeconfig=$agent_data/agent/kubelet.kubeconfig"
	echo "agent-url=$(printf '%s\n' "$of_agent" | setting server)"
}

about() {
	about_host
	echo "release=$(within 10 "$product" --version 2>/dev/null | head -n 1)"
	echo "server=${server:+runs}"
	echo "data=$data"
	! is_pinned "$root$data/server/db/etcd" || echo pinned=yes
	store=$(datastore)
	echo "datastore=$store"
	[ -n "$store" ] || agent
	[ "$store" != sqlite ] || choose_sqlite || echo "sqlite-problem=$sqlite_problem"
	snapshots=$(snapshot_times)
	echo "kept=$(printf '%s\n' "$snapshots" | grep -c .)"
	echo "newest=$(printf '%s\n' "$snapshots" | tail -n 1)"
	schedule=$(configured etcd-snapshot-schedule-cron)
	[ "$(configured etcd-disable-snapshots)" != true ] || schedule=off
	echo "schedule=${schedule:-0 */12 * * *}"
	echo "rancher=$(rancher_agent)"
	echo "rancher-url=$(rancher_url)"
	echo "folder=$folder"
	joined=$(configured server) # the URL of the server to join
	if [ -n "$joined" ]; then echo "joins=yes"; else echo "joins=no"; fi
	echo "joined=$joined"
	for each in cluster-init config node-external-ip advertise-address profile protect-kernel-defaults \
		https-listen-port supervisor-port; do
		echo "$each=$(configured $each)"
	done
	# The token is generated unless it was set at installation or given to a joining server.
	if [ -n "$(configured token)$(configured token-file)$joined" ]; then echo "token=set"; else echo "token=generated"; fi
	echo "token-in-files=$(file_settings "$configuration/config.yaml" | setting token)" # where Rancher looks
}

host_settings() { # print the server's unit, and what a hardened server needs from its host
	echo "unit=$unit"
	for each in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops; do
		[ ! -r "$root/proc/sys/$each" ] || echo "${each%/*}.${each#*/}=$(cat "$root/proc/sys/$each")"
	done
	for each in passwd group; do # RKE2 is a static binary, and reads only these files
		if grep -qs '^etcd:' "$root/etc/$each"; then echo "etcd-in-$each=yes"; else echo "etcd-in-$each=no"; fi
	done
}

paths() { # print the files that a new machine needs besides the database
	for each in etcd etcd/config token agent-token cred cred/encryption-config.json tls tls/etcd/client.crt manifests; do
		case $each in etcd*) kind_of "$data/server/db/$each" ;; *) kind_of "$data/server/$each" ;; esac
	done
	for each in etcd/peer-server-client etcd/server-client serving-kube-apiserver; do kind_of "$data/server/tls/$each.crt"; done
	[ "$etcd_data" = "$data/server/db/etcd" ] || kind_of "$etcd_data"
	kind_of "$data/etc" # on servers that Rancher created
	for each in "$root$data"/*.yaml "$root$data/server"/*.yaml; do kind_of "${each#"$root"}"; done # API server policies
	kind_of "$configuration"
	kind_of /etc/rancher/node # the node password, without which the node cannot rejoin
	own_files=$(
		service_files | sed "s|^$root/|/|"
		config_files "$(configured config)" | sed "s|^$root/|/|"
		printf '%s\n' "$settings" | sed -n 's/^file=//p'
		for each in "$root"/etc/systemd/system/"$product"*.service*; do echo "${each#"$root"}"; done
	)
	named=$(printf '%s\n' "$own_files" "/etc/rancher/$product/registries.yaml" | named_files)
	# An admission or authorization configuration names a kubeconfig, which names a key.
	further=$(printf '%s\n' "$named" | named_files)
	printf '%s\n' "$own_files" "$named" "$further" "$(printf '%s\n' "$further" | named_files)" | sort -u |
		while IFS= read -r each; do kind_of "$each"; done
}

address_settings() ( # print the files in which a restore may replace addresses
	IFS=$LINE
	set -f
	# shellcheck disable=SC2046 # split into paths on purpose
	set -- $(printf '%s\n' "$there" | while IFS=' ' read -r _ path _; do
		case $path in '' | "$data"/*) ;; *) echo "$root$path" ;; esac
	done)
	# shellcheck disable=SC2046
	report_settings shows=addresses label=addresses $(find -L /dev/null "$@" -type f -size -128 ! -name registries.yaml \
		-exec grep -lE '[0-9][.][0-9]+[.][0-9]|:[0-9a-f]*:|https://' {} + 2>/dev/null | sort -u)
)

server=$(server_process 2>/dev/null)
database=$(open_database)
unit=$(service_name 2>/dev/null)
settings=$(settings "${server:+$server/environ}" 2>/dev/null)
data=${database%/server/db/*}
data=${data:-$(configured data-dir)}
data=${data:-/var/lib/rancher/$product}
etcd_data=$(sed -n 's/^data-dir: *//p' "$root$data/server/db/etcd/config" 2>/dev/null | tr -d "\"'") # etcd-arg may move it
etcd_data=${etcd_data:-$data/server/db/etcd}
folder=$(configured etcd-snapshot-dir)
folder=${folder:-$data/server/db/snapshots}
kubelet="" kubeconfig=$data/agent/kubelet.kubeconfig
client_files=$(kubelet_client 2>/dev/null)

{
	about 2>/dev/null | section about
	tools | section tools
	host_settings 2>/dev/null | section host-settings
	kubelet_certificate | section kubelet-certificate
	head -c 65536 "$root$data/server/db/etcd/config" 2>/dev/null | section etcd-config
	there=$(paths 2>/dev/null)
	printf '%s\n' "$there" | section paths
	address_settings
	disks | section disks
	inventory | section inventory
	expiries | section expiries
	key_service 2>/dev/null | section key-service
	own_snapshots "$folder" | section own-snapshots
} | pack holdfast-k3s-survey-1
