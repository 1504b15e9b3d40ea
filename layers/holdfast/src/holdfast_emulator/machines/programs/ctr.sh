# shellcheck shell=sh disable=SC2154 # runtime.sh sets pid, id, image, fault and connect_error
# A stand-in for ctr in the namespace k8s.io, with ctr's messages and abbreviations: tasks list/exec/kill, images
# list/mount/unmount, containers list (takes -q and one filter, by container name and kube-system; omits sandboxes).
fatal() {
	echo "ctr: $1" >&2
	exit 1
}

namespace=default
while :; do
	case ${1:-} in
	-v | --version) echo "ctr github.com/containerd/containerd v1.6.12" && exit ;;
	-n | --namespace) namespace=$2 && shift 2 ;;
	--namespace=* | -n=*) namespace=${1#*=} && shift ;;
	*) break ;;
	esac
done
[ "$fault" != down ] || fatal "failed to dial \"/run/containerd/containerd.sock\": context deadline exceeded: $connect_error"
subject=${1:-} verb=${2:-}
[ $# -lt 2 ] || shift 2

list_running() { # prints "NAME PID ID IMAGE" for each running container
	[ "$namespace" = k8s.io ] || return
	for each in /run/containers/*; do
		! runs "${each##*/}" || echo "${each##*/} $pid $id $image"
	done
}

containers() { # [-q] [FILTER]
	quiet=0 wanted=
	for each in "$@"; do
		case $each in
		-q | --quiet) quiet=1 ;;
		'labels."io.kubernetes.container.name"=='*',labels."io.kubernetes.pod.namespace"==kube-system')
			wanted=${each#*==} wanted=${wanted%%,*}
			;;
		'labels."io.kubernetes.container.name"=='*,*) fatal "$each: this stand-in does not support this filter" ;;
		'labels."io.kubernetes.container.name"=='*) wanted=${each#*==} ;;
		'labels."io.cri-containerd.kind"==sandbox'*) return ;;
		*) fatal "$each: this stand-in does not support this filter" ;;
		esac
	done
	[ $quiet = 1 ] || echo "CONTAINER    IMAGE    RUNTIME"
	list_running | while read -r container_name _ container_id container_image; do
		[ -z "$wanted" ] || [ "$container_name" = "$wanted" ] || continue
		if [ $quiet = 1 ]; then echo "$container_id"; else echo "$container_id    $container_image    io.containerd.runc.v2"; fi
	done
}

exec_task() { # [--exec-id ID] CONTAINER PROGRAM...
	case ${1:-} in --exec-id) shift 2 ;; --exec-id=*) shift ;; *) fatal "exec id must not be empty: invalid argument" ;; esac
	{ [ "$namespace" = k8s.io ] && name_of "$1"; } || fatal "no running task found: task $1 not found: not found"
	shift
	[ -x "/run/rootfs/$name/usr/local/bin/$1" ] ||
		fatal "OCI runtime exec failed: exec failed: unable to start container process: exec: \"$1\": executable file not found in \$PATH: unknown"
	exec env -i PATH=/usr/local/bin GOMAXPROCS=1 "$(command -v chroot)" "/run/rootfs/$name" "$@"
}

images() { # [-q] [name==IMAGE]
	[ "${1:-}" = -q ] || echo "REF TYPE DIGEST SIZE PLATFORMS LABELS"
	while IFS= read -r image; do
		case $* in *name==*) case $* in *"name==$image" | *"name==\"$image\"") ;; *) continue ;; esac ;; esac
		if [ "${1:-}" = -q ]; then echo "$image"; else
			echo "$image application/vnd.docker.distribution.manifest.list.v2+json sha256:$(echo "$image" | sha256sum | cut -c 1-64) 92.4 MiB linux/amd64 io.cri-containerd.image=managed"
		fi
	done </var/lib/images
}

mount_image() { # [OPTIONS] IMAGE DIRECTORY: read-only, which is ctr's default
	while :; do case ${1:-} in --snapshotter) shift 2 ;; -*) shift ;; *) break ;; esac done
	{ [ "$namespace" = k8s.io ] && grep -qxF -- "$1" /var/lib/images; } || fatal "image \"$1\": not found"
	[ -d "$2" ] || fatal "failed to mount: no such file or directory"
	{ fill "$1" "$2" && mount -o remount,ro "$2"; } || fatal "failed to mount"
	echo "$2"
}

case $subject/$verb in
t/ls | t/list | task*/ls | task*/list)
	echo "TASK    PID    STATUS"
	list_running | while read -r _ task_pid container_id _; do echo "$container_id    $task_pid    RUNNING"; done
	;;
t/exec | task*/exec) exec_task "$@" ;;
t/kill | task*/kill) # --signal SIGNAL CONTAINER
	{ [ "$namespace" = k8s.io ] && name_of "$3"; } || fatal "no running task found: task $3 not found: not found"
	kill -s "${2#SIG}" "$pid"
	;;
c/ls | c/list | container*/ls | container*/list) containers "$@" ;;
i/ls | i/list | image*/ls | image*/list) images "$@" ;;
i/mount | image*/mount) mount_image "$@" ;;
i/unmount | image*/unmount)
	while :; do case ${1:-} in --snapshotter) shift 2 ;; -*) shift ;; *) break ;; esac done
	umount -R "$1" || fatal "failed to unmount"
	echo "$1"
	;;
*) fatal "No help topic for '$subject $verb'" ;;
esac
