# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Print a host's distribution and the public keys of its SSH server, as NAME=VALUE lines. Read-only.
#
# Variables: marks (a line for each distribution: its name, and a path that only its control-plane hosts have).
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
echo "hostname=$(uname -n)"
[ -z "${SUDO_USER:-}" ] || echo sudo=yes
printf '%s\n' "$marks" | while read -r name pattern; do
	for path in $pattern; do
		[ ! -e "$path" ] || { echo "driver=$name" && break; }
	done
done
keys=$(sshd -T 2>/dev/null | sed -n 's/^[Hh]ost[Kk]ey //p')
for key in ${keys:-/etc/ssh/ssh_host_*_key}; do
	[ ! -f "$key.pub" ] || sed -n 's/^\([a-z0-9@.-]* [A-Za-z0-9+\/=]*\).*/host-key=\1/p' "$key.pub"
done
