# shellcheck shell=sh disable=SC2034,SC2154 # runtime.sh sets pid, id and attempt; heartbeat.sh uses the api variables
# A stand-in for the kubelet: runs each static pod's container while its manifest exists, and restarts it (three times
# immediately, then every 2 s). etcd's root directory has only its mounts and binaries; the API server is our
# stand-in, and every other container only sleeps.
# With --register-node, the kubelet writes its Node and Lease. It renews the Lease every two seconds after a start or a
# failure, and later every ten seconds, like a real kubelet.
# Not simulated: sandboxes, probes, pods with several containers, and pod status.
# usage: kubelet --version | kubelet --config=FILE --node-ip=ADDRESS [--register-node] [other kubelet flags]
[ "${1:-}" != --version ] || { echo "Kubernetes v1.20.2" && exit; }
manifests=/etc/kubernetes/manifests
ip=127.0.0.1 register=0
for each in "$@"; do
	case $each in --node-ip=*) ip=${each#*=} ;; --register-node) register=1 ;; esac
done
mkdir -p /run/containers /run/rootfs /run/pods /run/names

prepare() { # NAME MANIFEST: rebuilds the root directory at every start, since directories may have been swapped
	! mountpoint -q "/run/rootfs/$1" || umount -R -l "/run/rootfs/$1"
	mkdir -p "/run/rootfs/$1"
	fill "$image" "/run/rootfs/$1"
	for each in /dev /proc $(sed -n 's/^    - mountPath: //p' "$2"); do
		[ -d "$each" ] || mkdir -p "$each"
		bind "$each" "/run/rootfs/$1$each"
	done
}

link_program() { # NAME PROGRAM: links the program under the container's name
	mkdir -p "/run/rootfs/$1"
	ln -sfn "$2" "/run/rootfs/$1/$1"
}

is_pulled() { # IMAGE
	while read -r each; do [ "$each" != "$1" ] || return 0; done </var/lib/images
	return 1
}

start() { # NAME MANIFEST ATTEMPT
	name=$1 manifest=$2 attempt=$3
	read -r _ image <"/run/names/${manifest##*/}"
	is_pulled "$image" || return
	id=$(tr -d - </proc/sys/kernel/random/uuid)
	id=$id$(echo "$id" | rev)
	# The process's cgroup path contains the container id, as it does under containerd.
	echo "0::/kubepods/burstable/pod0f2c7c16/$id" >"/run/$name.cgroup"
	# shellcheck disable=SC2046 # no argument has a space
	set -- $(sed -n '/^  - command:/,/^    image:/s/^    - //p' "$manifest")
	case $name in
	etcd)
		prepare "$name" "$manifest"
		# Settings for a single-host test cluster; real manifests do not set them.
		set -- PATH=/usr/local/bin ETCD_UNSAFE_NO_FSYNC=true ETCD_HEARTBEAT_INTERVAL=250 ETCD_ELECTION_TIMEOUT=1250 \
			ETCD_STRICT_RECONFIG_CHECK=false GOMAXPROCS=1 GOGC=400 "$(command -v chroot)" "/run/rootfs/$name" "$@"
		;;
	kube-apiserver)
		shift
		link_program "$name" "$(echo /opt/python/bin/python3.[0-9]*[0-9])"
		set -- PYTHONHOME=/opt/python PYTHONPATH=/opt/holdfast LD_LIBRARY_PATH=/opt/python/lib \
			"/run/rootfs/$name/$name" -S -B -m holdfast_emulator.machines.apiserver "$@"
		;;
	*)
		link_program "$name" "$(command -v sleep)"
		set -- "/run/rootfs/$name/$name" infinity
		;;
	esac
	logs=/var/log/pods/kube-system_$name-$(uname -n)_0f2c7c16/$name
	[ -d "$logs" ] || { mkdir -p "$logs" && ln -s "/var/log/$name.log" "$logs/0.log"; }
	(
		mount --bind "/run/$name.cgroup" "/proc/$(sh -c 'echo $PPID')/cgroup"
		exec env -i "$@"
	) </dev/null >>"/var/log/$name.log" 2>&1 3<&- &
	echo "$! $id $attempt $image" >"/run/containers/$name.new"
	mv "/run/containers/$name.new" "/run/containers/$name"
}

none_running() { # NAME...: succeeds if none of the containers is running
	for each in "$@"; do ! runs "$each" || return; done
}

stop() { # MANIFEST_NAME...: stops containers in parallel, so a slow one does not delay others (grace period: 0.3 s)
	names=""
	for base in "$@"; do
		read -r name _ <"/run/names/$base"
		names="$names $name"
		! runs "$name" || kill -TERM "$pid"
	done
	tries=0
	# shellcheck disable=SC2086 # split into names on purpose
	until none_running $names; do
		tries=$((tries + 1))
		[ $tries -lt 6 ] || for name in $names; do ! runs "$name" || kill -KILL "$pid"; done
		sleep 0.05
	done
	for name in $names; do
		! mountpoint -q "/run/rootfs/$name" || umount -R -l "/run/rootfs/$name"
		rm -f "/run/containers/$name"
	done
	for base in "$@"; do rm -f "/run/pods/$base" "/run/names/$base"; done
}

api=https://$ip:6443 api_ca=/etc/kubernetes/pki/ca.crt
api_cert=/var/lib/kubelet/pki/kubelet-client-current.pem api_key=$api_cert
[ $register = 0 ] || renew &
heartbeat=$!
# The loop reads its ticks from a pipe: starting `sleep` for each would double the CPU time of an idle node.
rm -f /run/kubelet.ticks && mkfifo /run/kubelet.ticks
bash -c 'exec 3<> <(:); while echo; do read -r -t 0.4 -u 3; done' >/run/kubelet.ticks &
exec 3</run/kubelet.ticks
tick=0 stopping=0
# Finish the current round first: a container that was started but not recorded would be lost.
trap 'stopping=1' TERM
while [ $stopping = 0 ] && read -r _ <&3; do
	gone="" tick=$(((tick + 1) % 5))
	for copy in /run/pods/*; do
		base=${copy##*/}
		file=$manifests/$base
		[ -f "$copy" ] || continue
		# shellcheck disable=SC3013 # dash, bash and busybox all compare times
		if [ ! -f "$file" ] || [ "$file" -nt "$copy" ] || [ "$file" -ot "$copy" ]; then gone="$gone $base"; fi
	done
	# shellcheck disable=SC2086 # split into names on purpose
	[ -z "$gone" ] || stop $gone
	for file in "$manifests"/*; do
		[ -f "$file" ] || continue
		copy=/run/pods/${file##*/}
		if [ ! -f "$copy" ]; then
			cp -p "$file" "$copy" || continue
			awk '/^    name: / && !name { name = $2 } /^    image: / { image = $2 } END { print name, image }' "$copy" \
				>"/run/names/${file##*/}"
		fi
		read -r name _ <"/run/names/${file##*/}"
		runs "$name" && continue
		if [ ! -f "/run/containers/$name" ]; then
			start "$name" "$copy" 0
		elif [ "$attempt" -lt 3 ] || [ $tick = 0 ]; then
			start "$name" "$copy" $((attempt + 1))
		fi
	done
done
# The heartbeat has the kubelet's process name, so a stopped kubelet would seem to run until its next beat.
kill "$heartbeat" 2>/dev/null
wait "$heartbeat"
