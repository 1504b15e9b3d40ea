# shellcheck shell=sh disable=SC2034,SC2154 # k3s_settings.sh and k3s_snapshots.sh are prepended
# A stand-in for k3s or rke2, depending on $0: server (with or without --cluster-reset), etcd-snapshot, kubectl get
# --raw /readyz or lease, --version. Based on K3s's source (pkg/cluster, pkg/etcd, pkg/cli) and compared with a real 1.21.
#
# If /run/server.fault contains "reset", a reset fails halfway through. /run/server.token and /run/server.settings
# record the token and settings that the server was started with.
# /etc/k3s-stand-in simulates the installation. The database holds the settings that all servers must share. It also
# holds a placeholder for the cluster's encrypted keys, under the etcd key that the real server uses.
SHARED=/k3s-stand-in/settings

shared_settings() {
	for each in cluster-cidr service-cidr cluster-domain disable secrets-encryption; do echo "$each=$(setting $each)"; done
}

configure() { # INITIAL_CLUSTER STATE: writes etcd's configuration, as the server does at each start
	mkdir -p "$etcd" "$server/tls"
	[ -d "$server/tls/etcd" ] || cp -Rp "$installation/tls" "$server/tls/etcd"
	{ sed "s|/@data@|$data|" "$installation/etcd" && printf 'initial-cluster: %s\ninitial-cluster-state: %s\n' "$1" "$2"; } >"$etcd/config"
	# K3s got the separate port for HTTP together with an etcd that has this setting.
	/opt/etcd/etcd --help 2>&1 | grep -q listen-client-http-urls || sed -i /^listen-client-http-urls:/d "$etcd/config"
	chmod 700 "$etcd"
}

read_bootstrap_keys() { # URL TOKEN: prints the cluster's keys, which only this token can read
	etcdctl_at "$1" get "/bootstrap/$(hash_of "$2")" --print-value-only
}

# Writes encryption-config.json from KEYS: the first line is the time they were stored, and the rest is the content.
reconcile() { # KEYS [reset]
	file=$server/cred/encryption-config.json
	if [ -d "$server/tls" ] && [ -f "$file" ] && [ "$(cat "$file")" != "$(printf '%s\n' "$1" | tail -n +2)" ]; then
		[ -n "${2:-}" ] || [ "$(stat -c %Y "$file")" -lt $(($(printf '%s\n' "$1" | head -n 1) + 3)) ] || fatal "$file newer than \
datastore and could cause a cluster outage. Remove the file(s) from disk and restart to be recreated from datastore."
	fi
	mkdir -p "$server/cred"
	printf '%s\n' "$1" | tail -n +2 >"$file"
}

own_authority() { # prints a checksum of the server's certificate authority, if a test has given it one
	[ ! -f "$server/tls/server-ca.crt" ] || cksum <"$server/tls/server-ca.crt"
}

share_settings() { # retries until etcd has a leader; ends with the server, or it could overwrite a later one's settings
	while kill -0 $$ && ! printf '%s\n%s\n%s' "$(etcd_setting name)" "$(own_authority)" "$(shared_settings)" | local_etcdctl put $SHARED; do
		sleep 0.3
	done >/dev/null 2>&1
}

join() { # URL: joins as a learner, which is promoted once it has caught up
	case $product$1 in
	k3shttps://*:6443 | rke2https://*:9345) ;;
	*) fatal "starting kubernetes: preparing server: failed to get CA certs: Get \"$1/cacerts\": connect: connection refused" ;;
	esac
	first=${1#https://}
	first=https://$(getent ahostsv4 "${first%:*}" | sed -n '1s/ .*//p'):2379
	# After a reset, wait until the first server has shared its own settings.
	until shared=$(etcdctl_at "$first" get $SHARED --print-value-only 2>/dev/null) && [ -n "$shared" ] &&
		etcdctl_at "$first" member list | awk -v name=", $(printf '%s\n' "$shared" | head -n 1), " \
			'index($0, name) { found = 1 } END { exit !(found || NR > 1) }'; do sleep 0.3; done
	# Unless its token has a hash, a joining server trusts only the authority on its own disk (k3s: WithCACertificate).
	authority=$(printf '%s\n' "$shared" | sed -n 2p)
	case $token:$(own_authority) in K10* | *: | *:"$authority") ;;
	*) [ -z "$authority" ] || fatal "failed to bootstrap cluster data: tls: failed to verify certificate: x509: certificate signed by unknown authority" ;;
	esac
	keys=$(read_bootstrap_keys "$first" "$token")
	[ -n "$keys" ] || fatal "starting kubernetes: preparing server: failed to validate server configuration: $1/v1-$product/config: 401 Unauthorized"
	[ "$(printf '%s\n' "$shared" | tail -n +3)" = "$(shared_settings)" ] || fatal "starting kubernetes: preparing server: failed \
to validate server configuration: critical configuration value mismatch between servers"
	reconcile "$keys"
	until added=$(etcdctl_at "$first" member add "$(etcd_setting name)" --peer-urls="$(etcd_setting listen-peer-urls)" --learner 2>&1); do
		case $added in *'already exists'*) fatal "$added" ;; esac
		sleep 0.3
	done
	configure "$(printf '%s\n' "$added" | sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"/\1/p')" existing
	id=$(printf '%s\n' "$added" | sed -n 's/^Member *\([0-9a-f]*\) added.*/\1/p')
	(until etcdctl_at "$first" member promote "$id"; do sleep 0.3; done) >/dev/null 2>&1 &
}

not_a_member() { # logs the error and keeps running without etcd, because a real server retries forever
	log info "Failed to test data store connection: this server is a not a member of the etcd cluster. Found \
[$(etcd_setting name)=https://$(cat "$etcd/node-ip"):2380], expect: $(etcd_setting name)=https://$(setting node-ip):2380"
	without_etcd "$server/token"
}

configured_token() {
	file=$(setting token-file)
	if [ -n "$file" ]; then cat "$file"; else setting token; fi
}

without_etcd() { # FILE: runs a server that has no etcd of its own and keeps FILE open
	[ "$product" = rke2 ] || exec /opt/k3s-stand-in/without-etcd/k3s-server -f "$1"
	tail -f "$1" &
	wait
	exit
}

on_sqlite() { # runs a server on server/db/state.db, with holdfast_emulator/machines/kine.py
	kine="env PYTHONHOME=/opt/python LD_LIBRARY_PATH=/opt/python/lib /opt/k3s-stand-in/on-sqlite/k3s-server -BPS /opt/holdfast/holdfast_emulator/machines/kine.py"
	[ -n "$token" ] || token=$(cat "$server/token" 2>/dev/null || cat /proc/sys/kernel/random/uuid)
	keys=$({ date +%s && cat "$server/cred/encryption-config.json" 2>/dev/null; } |
		$kine bootstrap "$server/db/state.db" "/bootstrap/$(hash_of "$token")" 2>/run/kine.error) ||
		fatal "starting kubernetes: creating storage endpoint: $(sed -n '$s/^[^ ]* //p' /run/kine.error)"
	[ -n "$keys" ] || fatal "starting kubernetes: preparing server: bootstrap data already found and encrypted with different token"
	reconcile "$keys"
	mkdir -p "$server/tls"
	[ -d "$server/tls/etcd" ] || cp -Rp "$installation/tls" "$server/tls/etcd"
	printf 'K10%064d::server:%s\n' 0 "$(password_of "$token")" >"$server/token"
	shared_settings >/run/server.settings
	exec $kine serve "$server/db/state.db"
}

serves_sqlite() {
	grep -qsa 'kine\.py.serve' /proc/[0-9]*/cmdline
}

kill_pods() { # NAME: kills the running pod, as the kubelet does when it replaces one
	grep -lx "$1" /proc/[0-9]*/comm | while IFS= read -r each; do
		each=${each#/proc/}
		kill -KILL "${each%/comm}"
	done
}

open_copy() ( # RKE2 runs a temporary etcd on a copy of the data before it starts any pod, and crashes with it
	log info "Starting temporary etcd to reconcile with datastore"
	rm -rf "$etcd-tmp" && cp -R --sparse=always "$etcd" "$etcd-tmp" && cd "$etcd-tmp" || exit
	trap 'cat log >&2; rm -rf "$etcd-tmp"' EXIT
	/opt/etcd/etcd --data-dir=. --force-new-cluster --heartbeat-interval=10 --election-timeout=50 \
		--listen-peer-urls=unix://localhost:2400 --listen-client-urls=unix://localhost:2399 \
		--advertise-client-urls=unix://localhost:2399 >log 2>&1 &
	until grep -qs 'ready to serve client requests' log; do
		kill -0 $! 2>/dev/null || exit
		sleep 0.1
	done
	kill -KILL $!
)

need_named_files() {
	file=$(setting agent-token-file)
	[ -z "$file" ] || [ -f "$file" ] || fatal "Timeout while trying to read the file"
	file=$(setting kube-apiserver-arg | sed -n 's/^audit-policy-file=//p')
	[ -z "$file" ] || [ -f "$file" ] || fatal "loading audit policy file: failed to read file path \"$file\""
}

run_kubectl() { # ARGUMENTS
	serves_sqlite || local_etcdctl endpoint health >/dev/null 2>&1 || fatal "connection refused"
	case $* in
	*' lease '*) cat /proc/sys/kernel/random/uuid ;;
	*--raw*/leases/*) date -u '+{"spec":{"leaseDurationSeconds":15,"renewTime":"%FT%T.000000Z"}}' ;;
	*--raw*/nodes/*) echo '{"status":{"conditions":[{"type":"Ready","status":"True"}]}}' ;;
	*) printf ok ;;
	esac
}

run() {
	need_named_files
	token=$(configured_token) join_url=$(setting server)
	mkdir -p "$server/db"
	rm -f "$server/db/reset-flag"
	own="$(etcd_setting name)=$(etcd_setting listen-peer-urls)"
	if [ -d "$etcd/member" ]; then
		[ "$(setting node-ip)" = "$(cat "$etcd/node-ip" 2>/dev/null || setting node-ip)" ] || not_a_member
		[ -n "$token" ] || token=$(cat "$server/token")
		! grep -qaF /bootstrap/ "$etcd/member/snap/db" || grep -qaF "/bootstrap/$(hash_of "$token")" "$etcd/member/snap/db" ||
			fatal "Failed to reconcile with temporary etcd: bootstrap data already found and encrypted with different token"
		configure "$(cat "$installation/initial" 2>/dev/null || echo "$own")" existing
	elif [ "$(setting disable-etcd)" = true ]; then
		without_etcd "$server/token"
	elif [ -n "$join_url" ] && [ -n "$token" ]; then
		join "$join_url"
	elif [ "$product" = k3s ] && [ "$(setting cluster-init)" != true ]; then
		on_sqlite
	else
		[ -z "$join_url" ] || fatal "starting kubernetes: preparing server: RKE2_TOKEN is required to join a cluster"
		token=${token:-$(cat /proc/sys/kernel/random/uuid)}
		configure "$own" new
	fi
	printf 'K10%064d::server:%s\n' 0 "$(password_of "$token")" >"$server/token"
	cp "$server/token" /run/server.token
	shared_settings >/run/server.settings
	kill_pods etcd
	[ "$product" = k3s ] || [ ! -d "$etcd/member/wal" ] || open_copy || exit 2
	share_settings &
	export GOMAXPROCS=1 GOGC=400 # saves CPU time, since all servers share one host
	if [ "$product" = k3s ]; then exec /opt/k3s-stand-in/k3s-server --config-file="$etcd/config"; fi
	logs=/var/log/pods/kube-system_etcd-$(uname -n)_0f2c7c16/etcd
	mkdir -p "$logs"
	/opt/etcd/etcd --config-file="$etcd/config" >>"$logs/0.log" 2>&1 &
	# The kubelet does not restart this pod while its manifest is unchanged.
	grep -qsx kube-apiserver /proc/[0-9]*/comm || /opt/k3s-stand-in/kube-apiserver -f "$server/token" &
	wait
}

panic() { # REASON: prints it with a 60-line stack trace
	printf 'panic: %s\n\ngoroutine 1 [running]:\n' "$1" >&2
	for each in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29; do
		printf 'github.com/rancher/k3s/pkg/cluster.(*Cluster).Start.func%s(0xc000a3e000)\n\t/go/src/github.com/rancher/k3s/pkg/cluster/cluster.go:105 +0x5a5\n' $each >&2
	done
	exit 2
}

reset() {
	need_named_files
	# RKE2 pulls the images of its static pods first.
	[ "$product" = k3s ] || [ -n "${HTTPS_PROXY:-}" ] || ! grep -qs ^HTTPS_PROXY /etc/default/rke2-server ||
		fatal "failed to get runtime image: dial tcp: i/o timeout"
	path=$(setting cluster-reset-restore-path) token=$(configured_token)
	[ -z "$(setting server)" ] ||
		fatal "cannot perform cluster-reset while server URL is set - remove server from configuration before resetting"
	[ -n "$token" ] || token=$(cat "$server/token" 2>/dev/null) ||
		fatal "$server/token does not exist, please pass --token to complete the restoration"
	[ -f "$path" ] || fatal "starting kubernetes: preparing server: start managed database: stat $path: no such file or directory"
	before=$etcd-old-$(date +%s)
	[ -d "$etcd" ] || fatal "starting kubernetes: preparing server: start managed database: rename $etcd $before: no such file or directory"
	! mountpoint -q "$etcd" ||
		fatal "starting kubernetes: preparing server: start managed database: rename $etcd $before: device or resource busy"
	mv "$etcd" "$before"
	# Each reset gives the member a new name.
	sed -i "s/^name: .*/name: $(uname -n)-$(cut -c 1-8 </proc/sys/kernel/random/uuid)/" "$installation/etcd"
	own="$(etcd_setting name)=$(etcd_setting listen-peer-urls)"
	# K3s passes no cluster token, so every restore at the same peer URL gets the same cluster id.
	/opt/etcd/etcdutl snapshot restore "$path" --data-dir="$etcd" --name="$(etcd_setting name)" --initial-cluster="$own" \
		--initial-cluster-token= \
		--initial-advertise-peer-urls="$(etcd_setting listen-peer-urls)" >&2 2>&1 || fatal "etcd: snapshot restore failed"
	[ "$(cat /run/server.fault 2>/dev/null)" != reset ] || fatal "starting kubernetes: preparing server: context deadline exceeded"
	configure "$own" new
	setting node-ip >"$etcd/node-ip" # the address at which other members reach this one
	echo "force-new-cluster: true" >>"$etcd/config"
	/opt/etcd/etcd --config-file "$etcd/config" >/dev/null 2>&1 &
	until local_etcdctl endpoint health >/dev/null 2>&1; do sleep 0.1; done
	keys=$(read_bootstrap_keys "$(etcd_setting listen-client-urls)" "$token")
	[ "$product" = rke2 ] || { kill $! && wait $!; } # RKE2's etcd is a static pod, so it keeps running
	[ -n "$keys" ] || panic "bootstrap data already found and encrypted with different token"
	reconcile "$keys" reset
	printf 'K10%064d::server:%s\n' 0 "$(password_of "$token")" >"$server/token"
	: >"$server/db/reset-flag"
	rm -f "$installation/initial"
	log info "Managed etcd cluster membership has been reset, restart without --cluster-reset flag now. Backup and delete \
\${datadir}/server/db on each peer etcd server and rejoin the nodes"
	log error "Shutdown request received: context canceled"
}

verb=${1:-}
[ $# -eq 0 ] || shift
read_flags "$@"
data=$(setting data-dir)
data=${data:-/var/lib/rancher/$product}
server=$data/server snapshots=$data/server/db/snapshots etcd=$data/server/db/etcd
case $verb in
--version) echo "$product version $(cat "$installation/release") (6e6af988)" ;;
server) if [ "$(setting cluster-reset)" = true ]; then reset; else run; fi ;;
kubectl) run_kubectl "$@" ;;
etcd-snapshot) etcd_snapshot "$@" ;;
*) fatal "No help topic for '$verb'" ;;
esac
