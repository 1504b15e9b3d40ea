# shellcheck shell=sh
# A stand-in for podman: create, mount and rm for a container of etcd's image. /run/podman.fault may hold "away" (the
# registry is unreachable) or "proxy" (it is reachable only if HTTPS_PROXY is set).
fault=$(cat /run/podman.fault 2>/dev/null)
verb=${1:-}
[ $# -eq 0 ] || shift
case $verb in
--version) echo "podman version 5.2.2" ;;
create)
	for image in "$@"; do :; done
	if [ "$fault" = away ] || { [ "$fault" = proxy ] && [ -z "${HTTPS_PROXY:-}" ]; }; then
		echo "Error: initializing source docker://$image: pinging container registry: dial tcp: i/o timeout" >&2
		exit 125
	fi
	new_container=holdfast$(cut -c 1-8 </proc/sys/kernel/random/uuid)
	mkdir -p "/run/podman/$new_container" && echo "$new_container"
	;;
mount | rm)
	if [ -z "${1:-}" ] || [ ! -d "/run/podman/$1" ]; then
		echo "Error: no container with name or ID \"${1:-}\" found: no such container" >&2
		exit 125
	fi
	if [ "$verb" = rm ]; then
		rmdir "/run/podman/$1" && echo "$1"
		exit
	fi
	mount -t tmpfs image "/run/podman/$1" && mkdir "/run/podman/$1/bin" || exit 125
	for each in etcd etcdctl etcdutl; do ln -s "/opt/etcd/$each" "/run/podman/$1/bin/"; done
	echo "/run/podman/$1"
	;;
*)
	echo "Error: unrecognized command \`podman $verb\`" >&2
	exit 125
	;;
esac
