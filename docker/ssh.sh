#!/bin/sh
# OpenSSH refuses to run for a uid without an entry in /etc/passwd, which may be read-only. This gives it one.
if ! id -un >/dev/null 2>&1; then
	users=/dev/shm/passwd.$(id -u)
	echo "holdfast:x:$(id -u):$(id -g)::$HOME:/bin/sh" >"$users.$$" && mv "$users.$$" "$users"
	export LD_PRELOAD=libnss_wrapper.so NSS_WRAPPER_PASSWD="$users" NSS_WRAPPER_GROUP=/etc/group
fi
exec /usr/bin/ssh "$@"
