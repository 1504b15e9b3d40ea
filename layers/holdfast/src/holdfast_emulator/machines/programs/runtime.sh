# shellcheck shell=sh disable=SC2034 # the scripts appended to this one use the variables
# A stand-in for containerd, prepended to kubelet.sh, crictl.sh and ctr.sh.
#
#   /run/containers/NAME   "PID ID ATTEMPT IMAGE" of the container of that name; no file when it was stopped
#   /run/rootfs/NAME       its root directory
#   /var/lib/images        the images on this machine, one per line
#   /run/crictl.fault      may hold "silent" (exec succeeds but does nothing) or "down" (the runtime is unreachable)
fault=""
[ ! -f /run/crictl.fault ] || read -r fault </run/crictl.fault
connect_error='connect: connect endpoint unix:///run/containerd/containerd.sock, make sure you are running as root and the endpoint has been started: context deadline exceeded'

runs() { # NAME: succeeds if the container is running; sets pid, id, attempt and image
	{ read -r pid id attempt image <"/run/containers/$1"; } 2>/dev/null && kill -0 "$pid" 2>/dev/null
}

name_of() { # ID, or a prefix of it: sets name, pid, id, attempt and image
	for each in /run/containers/*; do
		name=${each##*/}
		runs "$name" || continue
		case $id in "$1"*) return ;; esac
	done
	return 1
}

bind() { # FROM TO
	if [ -d "$1" ]; then mkdir -p "$2"; else : >>"$2"; fi
	mount --bind "$1" "$2"
}

fill() { # IMAGE DIRECTORY: creates the image's files there; etcd's image has no shell
	mount -t tmpfs image "$2" && mkdir -p "$2/usr/local/bin" "$2/tmp" || return
	case $1 in
	*/etcd:*)
		for each in etcd etcdctl etcdutl; do bind "/opt/etcd/$each" "$2/usr/local/bin/$each"; done
		# Dynamically linked builds, such as a distribution's, need their loader and libraries.
		for each in $(ldd /opt/etcd/etcd 2>/dev/null | grep -o '/[^ ]*'); do
			mkdir -p "$2${each%/*}"
			bind "$each" "$2$each"
		done
		;;
	esac
}
