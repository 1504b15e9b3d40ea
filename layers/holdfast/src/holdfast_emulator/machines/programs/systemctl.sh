# shellcheck shell=sh
# A stand-in for systemctl: start, stop, restart, enable, disable, is-active, is-enabled, cat and daemon-reload. A unit
# is a program in /etc/boot.d, or a service file with its drop-ins; /run/units/NAME holds its PID. Its children survive
# a stop, as containers outlive their kubelet.
WANTED=/etc/systemd/system/multi-user.target.wants
fatal() {
	echo "$1" >&2
	exit "${2:-1}"
}

unit_is_running() { # UNIT: succeeds if it is running; sets pid
	{ read -r pid <"/run/units/$1"; } 2>/dev/null && kill -0 "$pid" 2>/dev/null
}

unit_file() { # UNIT. Packaged units belong in /usr, which is read-only here, so another folder stands in
	for folder in /etc/systemd/system /opt/systemd/system; do
		[ ! -f "$folder/$1.service" ] || { echo "$folder/$1.service" && return; }
	done
	return 1
}

require_unit() { # UNIT
	[ -x "/etc/boot.d/$1" ] || unit_file "$1" >/dev/null ||
		fatal "Failed to $verb $1.service: Unit $1.service not found." "${2:-5}"
}

with_drop_ins() { # UNIT: prints the paths of the unit file and its drop-ins
	unit_file "$1"
	ls "/etc/systemd/system/$1.service.d"/*.conf 2>/dev/null
}

load() { # UNIT: caches the unit's command; only daemon-reload rereads its files
	mkdir -p /run/loaded
	# shellcheck disable=SC2046 # paths without blanks
	sed "s/%N/$1/g" $(with_drop_ins "$1") | awk '
		BEGIN { print "#!/bin/sh" }
		/^EnvironmentFile=-?/ { sub(/^EnvironmentFile=-?/, ""); print "set -a; [ ! -r " $0 " ] || . " $0 "; set +a" }
		/^Environment=/ { sub(/^Environment=/, ""); print "export " $0 }
		/^ExecStart=$/ { command = ""; next }
		/^ExecStart=/ { sub(/^ExecStart=/, "exec "); inside = 1 }
		inside { command = command $0 "\n"; inside = /\\$/ }
		END { print command }
	' >"/run/loaded/$1"
	chmod 755 "/run/loaded/$1"
}

start() { # UNIT: like systemd, waits for a pending stop, even if the systemctl that requested it was killed
	if unit_is_running "$1"; then
		[ -e "/run/$1.stops" ] || return 0
		wait_for_exit
	fi
	rm -f "/run/$1.stops"
	program=/etc/boot.d/$1
	if [ ! -x "$program" ]; then
		program=/run/loaded/$1
		[ -f "$program" ] || load "$1"
	fi
	setsid "$program" </dev/null >>"/var/log/$1.log" 2>&1 9>&- &
	echo $! >"/run/units/$1"
	# Wait for the service to leave the caller's session, or it would be killed when the caller's step ends.
	while { read -r _ _ _ _ _ session _ <"/proc/$!/stat"; } 2>/dev/null && [ "$session" != $! ]; do sleep 0.01; done
}

stop() { # UNIT
	unit_is_running "$1" || return 0
	: >"/run/$1.stops"
	kill -TERM "$pid"
	wait_for_exit
}

wait_for_exit() { # waits for pid to exit
	tries=0
	while kill -0 "$pid" 2>/dev/null; do
		tries=$((tries + 1))
		[ $tries -lt 100 ] || kill -KILL "$pid"
		sleep 0.05
	done
}

quiet=0 verb="" units=""
for each in "$@"; do
	case $each in
	--version) echo "systemd 252 (252.39-1)" && exit ;;
	-q | --quiet) quiet=1 ;;
	-*) ;;
	*) if [ -z "$verb" ]; then verb=$each; else units="$units ${each%.service}"; fi ;;
	esac
done

case $verb in
reset-failed) exit ;;
daemon-reload)
	for unit in /run/loaded/*; do [ ! -f "$unit" ] || load "${unit##*/}"; done
	for unit in "$WANTED"/*.service; do [ ! -e "$unit" ] || load "$(basename "$unit" .service)"; done
	;;
cat)
	for unit in $units; do
		unit_file "$unit" >/dev/null || fatal "No files found for $unit.service."
		for file in $(with_drop_ins "$unit"); do echo "# $file" && cat "$file" && echo; done
	done
	;;
enable | disable)
	for unit in $units; do
		require_unit "$unit" 1
		[ ! -x "/etc/boot.d/$unit" ] || continue
		rm -f "$WANTED/$unit.service"
		[ "$verb" = enable ] || continue
		mkdir -p $WANTED
		ln -s "$(unit_file "$unit")" "$WANTED/$unit.service"
	done
	;;
is-enabled)
	status=1
	for unit in $units; do
		if [ -x "/etc/boot.d/$unit" ] || [ -e "$WANTED/$unit.service" ]; then unit_state=enabled status=0; else unit_state=disabled; fi
		[ $quiet = 1 ] || echo $unit_state
	done
	exit $status
	;;
is-active)
	status=3
	for unit in $units; do
		if unit_is_running "$unit"; then unit_state=active status=0; else unit_state=inactive; fi
		[ $quiet = 1 ] || echo $unit_state
	done
	exit $status
	;;
try-restart)
	for unit in $units; do
		! "$0" is-active --quiet "$unit" || "$0" restart "$unit" || exit
	done
	;;
start | stop | restart)
	for unit in $units; do
		require_unit "$unit"
		[ "$verb" = start ] || stop "$unit"
		[ "$verb" = stop ] || start "$unit"
	done
	;;
*) fatal "Unknown command verb $verb." ;;
esac
