#!/bin/sh
# A stand-in for the Docker client on an RKE1 node, with what Holdfast and its test nodes need: run -d, ps -q with a
# name filter, inspect with Holdfast's formats, exec with -e, start, stop, restart, update --restart, and the commands
# that import an image and copy programs out of it. tests/scenario/test_rke1.py runs with this stand-in and with a real
# Docker. dockerd.sh lists the files shared with the daemon. A container sees the whole node, with its mounts in place.
home=/var/lib/docker/containers images=/var/lib/docker/images
missing() {
	echo "Error: No such container: $1" >&2
	exit 1
}

unsupported_call() {
	echo "this stand-in does not support: $*" >&2
	exit 125
}

runs() { # NAME: sets pid
	{ read -r pid <"/run/docker/$1"; } 2>/dev/null && kill -0 "$pid" 2>/dev/null
}

require_container() { # NAME
	[ -d "$home/$1" ] || missing "$1"
}

id_of() { # NAME
	echo "$1" | sha256sum | cut -c 1-12
}

status_of() { # NAME
	read -r policy <"$home/$1/policy"
	if runs "$1"; then
		echo running
	elif [ -e "$home/$1/stopped" ]; then
		echo exited
	else
		case $policy in :* | no:*) echo exited ;; *) echo restarting ;; esac
	fi
}

start() { # NAME
	require_container "$1"
	runs "$1" || : >"$home/$1/start"
	tries=0
	until runs "$1"; do
		tries=$((tries + 1))
		[ $tries -lt 100 ] || { echo "Error response from daemon: $1 did not start" >&2 && exit 1; }
		sleep 0.05
	done
}

stop() { # NAME SECONDS: sends SIGTERM, then SIGKILL
	require_container "$1"
	rm -f "$home/$1/start" # the daemon may have started it before reading the request
	: >"$home/$1/stopped"
	runs "$1" || return 0
	kill -TERM "$pid"
	tries=0
	while kill -0 "$pid" 2>/dev/null; do
		tries=$((tries + 1))
		[ $tries -lt $(($2 * 20)) ] || kill -KILL "$pid"
		sleep 0.05
	done
}

for_each_container() { # VERB [-t SECONDS] NAME...: like docker, one at a time, printing each name when done
	verb=$1 seconds=10
	shift
	[ "$1" != -t ] || { seconds=$2 && shift 2; }
	for each in "$@"; do
		[ "$verb" = start ] || stop "$each" "$seconds"
		[ "$verb" = stop ] || start "$each"
		echo "$each"
	done
}

run() { # -d --name NAME --restart POLICY [--network host] [--pid host] [-v FROM:TO[:ro]]... [-e VARIABLE=VALUE]... IMAGE PROGRAM...
	new=$(mktemp -d /var/lib/docker/new.XXXXXX) name="" mounts=""
	: >"$new/environment"
	while :; do
		case $1 in
		-d) ;;
		--name) name=$2 && shift ;;
		--restart) echo "$2:0" >"$new/policy" && shift ;;
		--network | --pid) shift ;;
		-e) echo "$2" >>"$new/environment" && shift ;;
		-v)
			mount=${2%:ro}
			echo "mount=$mount" >>"$new/mounts"
			[ "${mount%:*}" = "${mount#*:}" ] || mounts="$mounts mkdir -p ${mount#*:} && mount --bind ${mount%:*} ${mount#*:} &&"
			shift
			;;
		-*) unsupported_call run "$@" ;;
		*) break ;;
		esac
		shift
	done
	{
		echo "image=$1"
		cat "$new/mounts"
		shift
		program=$1
		shift
		[ $# -eq 0 ] || printf 'argument=%s\n' "$@"
	} >"$new/details"
	case $program in /usr/local/bin/etcd) program=/opt/etcd/etcd ;; esac
	{
		echo '#!/bin/sh'
		# shellcheck disable=SC2016 # expanded by the generated script
		echo "exec unshare --mount env \$(cat $home/$name/environment) sh -c '$mounts exec \"\$@\"' sh $program $*"
	} >"$new/run"
	chmod 755 "$new/run"
	mkdir -p "$home"
	mv "$new" "$home/$name"
	start "$name"
	id_of "$name"
}

[ "$1" != --version ] || { echo "Docker version 20.10.24, build 297e128" && exit; }
[ -e /run/docker.sock ] || {
	echo "Cannot connect to the Docker daemon at unix:///var/run/docker.sock. Is the docker daemon running?" >&2
	exit 1
}
case $1 in
run) shift && run "$@" ;;
import) cat >/dev/null && mkdir -p "${images%/*}" && echo "$3" >>$images ;;
ps)
	case $* in
	'ps -q') for each in "$home"/*; do ! runs "${each##*/}" || id_of "${each##*/}"; done ;;
	'ps -q --filter name=^/?'*)
		name=${4#name=^/\?} name=${name%\$}
		! runs "$name" || id_of "$name"
		;;
	*'--filter label='*) ;; # RKE1's containers have no Kubernetes labels
	*) unsupported_call "$@" ;;
	esac
	;;
inspect)
	for name in "$@"; do :; done
	[ -d "$home/$name" ] || { echo && missing "$name"; }
	case $* in
	*'range .Mounts'*)
		echo "running=$(runs "$name" && echo true || echo false)"
		cat "$home/$name/details"
		;;
	*'{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}:{{.HostConfig.RestartPolicy.MaximumRetryCount}}'*)
		echo "$(runs "$name" && echo true || echo false) $(cat "$home/$name/policy")"
		;;
	*'{{.State.Status}}'*) status_of "$name" ;;
	*) unsupported_call "$@" ;;
	esac
	;;
start | stop | restart) for_each_container "$@" ;;
update)
	require_container "$3"
	policy=${2#--restart=}
	case $policy in
	no | always | unless-stopped) echo "$policy:0" >"$home/$3/policy" ;;
	on-failure:*) echo "$policy" >"$home/$3/policy" ;;
	*) echo "invalid restart policy '$policy'" >&2 && exit 125 ;;
	esac
	echo "$3"
	;;
image) grep -qsxF "$3" $images || { echo "Error: No such image: $3" >&2 && exit 1; } ;;
create) echo "5f1c0e2ab7d9" ;;
cp)
	[ "$2" = 5f1c0e2ab7d9:/usr/local/bin ] || unsupported_call "$@"
	mkdir "$3" && ln -s /opt/etcd/etcd /opt/etcd/etcdctl /opt/etcd/etcdutl "$3"
	;;
rm) echo "$2" ;;
logs) tail -n "$3" "/var/log/$4.log" ;; # --tail LINES NAME
exec)
	shift
	exec_env=
	while [ "$1" = -e ]; do exec_env="$exec_env $2" && shift 2; done
	if [ "$1" != "$(id_of etcd)" ] || ! runs etcd; then missing "$1"; fi
	shift
	# shellcheck disable=SC2046,SC2086 # one word each
	exec nsenter --target "$pid" --mount env -i PATH=/opt/etcd GOMAXPROCS=1 $(cat $home/etcd/environment) $exec_env "$@"
	;;
*) unsupported_call "$@" ;;
esac
