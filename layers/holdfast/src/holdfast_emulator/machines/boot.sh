#!/bin/sh
# A machine's PID 1, in its own mount, pid and uts namespaces: pivots to ROOT, then starts the machine's programs. It
# mounts the host's /usr read-only, along with a few files in /etc. It also mounts etcd's binaries, Python and
# Holdfast's sources, at paths that the machine does not otherwise use.
# usage: boot.sh ROOT NAME FOLDER_OF_ETCD_BINARIES PREFIX_OF_PYTHON FOLDER_OF_HOLDFAST
set -eu
root=$1 name=$2 binaries=$3 python=$4 holdfast=$5
# An ordinary user's PATH lacks the folder of pivot_root.
PATH=$PATH:/usr/sbin:/sbin

bind() { # FROM TO [OPTION]: bind-mount a file or folder
	if [ -d "$1" ]; then folder=$2; else folder=${2%/*}; fi
	[ -d "$folder" ] || mkdir -p "$folder"
	[ -d "$1" ] || : >>"$2"
	mount --bind "$1" "$2"
	[ -z "${3:-}" ] || mount -o "remount,bind,$3" "$2"
}

mount --make-rprivate /
mount --bind "$root" "$root"
mkdir -p "$root/proc" "$root/sys" "$root/dev" "$root/usr" "$root/old" "$root/run" "$root/tmp"
chmod 1777 "$root/tmp"
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
bind /usr "$root/usr" ro
# Hide the host's kubectl, so that a machine has the same tools on every host.
[ ! -e /usr/bin/kubectl ] || mount --bind /dev/null "$root/usr/bin/kubectl"
bind "${root%/*}/programs" "$root/usr/local/bin"
# Mount each separately: they may be symlinks to paths outside the machine, which mount resolves.
for each in etcd etcdctl etcdutl; do bind "$binaries/$each" "$root/opt/etcd/$each" ro; done
bind "$python" "$root/opt/python" ro
bind "$holdfast" "$root/opt/holdfast/holdfast" ro
bind "${holdfast}_emulator" "$root/opt/holdfast/holdfast_emulator" ro
for each in bin sbin lib lib32 lib64 libx32; do
	if [ -L "/$each" ]; then
		[ -L "$root/$each" ] || cp -P "/$each" "$root/$each"
	elif [ -d "/$each" ]; then
		bind "/$each" "$root/$each" ro
	fi
done
for each in alternatives ca-certificates.conf ld.so.cache localtime login.defs nsswitch.conf ssl/certs ssl/openssl.cnf; do
	[ ! -e "/etc/$each" ] || bind "/etc/$each" "$root/etc/$each" ro
done

# /run does not survive a reboot.
rm -rf "$root/run" && mkdir -p "$root/run/sshd" "$root/run/units"
mount -t proc proc "$root/proc"
mount --bind "$root/etc/boot_id" "$root/proc/sys/kernel/random/boot_id"
hostname "$name"

cd "$root"
pivot_root . old
umount -l /old
rmdir /old
cd /
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH

for each in /etc/boot.d/*; do
	[ -x "$each" ] || continue
	"$each" </dev/null >>"/var/log/${each##*/}.log" 2>&1 &
	echo $! >"/run/units/${each##*/}"
done
: >/run/booted
# While it waits for one child, the shell reaps orphaned processes, like an init.
sleep infinity &
wait $!
