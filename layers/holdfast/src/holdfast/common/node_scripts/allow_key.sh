# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Authorize an SSH key for a user, or remove one.
#
# Variables: user, line (of authorized_keys, or empty), replaced (text that marks the lines to remove, at their end).
set -u
umask 077
give_up() {
	printf 'failed=%s\n' "$1"
	exit 1
}
home=$(getent passwd "$user" 2>/dev/null || grep "^$user:" /etc/passwd)
home=$(printf '%s\n' "$home" | cut -d : -f 6)
[ -d "$home" ] || give_up "$user has no home directory"
mkdir -p "$home/.ssh" || give_up "cannot create $home/.ssh"
write_keys() { # FILE. Write a copy and rename it, so that a full disk cannot lock anyone out.
	file=$(readlink -f "$1") || file=$1
	{
		{ [ ! -f "$file" ] || awk -v end=" $replaced" 'substr($0, length($0) - length(end) + 1) != end' "$file"; } &&
			{ [ -z "$line" ] || printf '%s\n' "$line"; }
	} >"$file.new" || { rm -f "$file.new" && give_up "cannot write $file"; }
	{ chown "$(stat -c %u:%g "$home")" "$home/.ssh" "$file.new" && mv -f "$file.new" "$file"; } || give_up "cannot replace $file"
}
write_keys "$home/.ssh/authorized_keys"
# Flatcar's update-ssh-keys rebuilds that file from this folder. Running it now would remove manually added keys.
[ ! -d "$home/.ssh/authorized_keys.d" ] || write_keys "$home/.ssh/authorized_keys.d/holdfast"
! command -v restorecon >/dev/null || restorecon -R "$home/.ssh" >/dev/null 2>&1
echo allowed=yes
