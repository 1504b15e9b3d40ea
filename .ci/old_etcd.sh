#!/usr/bin/env bash
# shellcheck disable=SC2154 # debian.sh sets work and mirror
# Unpack Debian 12's etcd 3.4 into FOLDER (etcd and etcdctl), unless it is there. Prints the reason and exits with 1 if
# it is not available.
# usage: old_etcd.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no etcd 3.4: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"

if [ ! -x "$folder/etcd" ]; then
	fetch_package_lists bookworm
	unpack etcd-server/bookworm etcd-client/bookworm || fail "cannot download it from $mirror: $(cat "$work/output")"
	"$work/root/usr/bin/etcd" --version >/dev/null 2>&1 || fail "it does not run on this machine"
	mkdir -p "$folder"
	cp "$work/root/usr/bin/"etcd{ctl,} "$folder/"
fi
echo "etcd $("$folder/etcd" --version | sed -n 's/^etcd Version: //p') in $folder"
