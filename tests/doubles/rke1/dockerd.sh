#!/bin/sh
# A stand-in for the Docker daemon on an RKE1 node: starts containers and restarts them according to their policies.
# When the daemon itself starts, it also starts manually stopped containers whose policy is "always".
#
#   /var/lib/docker/containers/NAME/
#     run       its program          policy    "POLICY:RETRIES"
#     details   inspect's output     stopped   exists after a manual stop; the file `start` requests a start
#   /run/docker/NAME   the process that runs in it
home=/var/lib/docker/containers daemon_started=""

runs() { # NAME
	{ read -r pid <"/run/docker/$1"; } 2>/dev/null && kill -0 "$pid" 2>/dev/null
}

should_start() { # FOLDER: succeeds if the container should be started now
	[ ! -e "$1/start" ] || return 0
	read -r policy <"$1/policy"
	case $policy in
	always:*) [ -z "$daemon_started" ] || [ ! -e "$1/stopped" ] ;;
	unless-stopped:* | on-failure:*) [ ! -e "$1/stopped" ] ;;
	*) return 1 ;;
	esac
}

mkdir -p /run/docker
while :; do
	for each in "$home"/*; do
		if runs "${each##*/}" || ! should_start "$each"; then continue; fi
		rm -f "$each/start" "$each/stopped"
		setsid "$each/run" </dev/null >>"/var/log/${each##*/}.log" 2>&1 &
		echo $! >"/run/docker/${each##*/}"
	done
	[ -n "$daemon_started" ] || : >/run/docker.sock
	daemon_started=yes
	sleep 0.1
done
