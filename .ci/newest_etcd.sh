#!/usr/bin/env bash
# shellcheck disable=SC2154 # debian.sh sets work, mirror and apt
# Unpack the newest Debian etcd that runs on this machine into FOLDER (etcd, etcdctl and etcdutl) and print its version.
# Keeps an existing installation: remove FOLDER to upgrade. Prints the reason and exits with 1 if none is available.
# usage: newest_etcd.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no newer etcd: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"

etcd_version() { # FOLDER: prints its etcd version; fails if etcd does not run
	"$1/etcd" --version 2>/dev/null | sed -n 's/^etcd Version: //p' | grep .
}

if version=$(etcd_version "$folder"); then
	echo "etcd $version in $folder"
	exit
fi
fetch_package_lists "unstable testing stable"

# Try each version, newest first: a version that was built for a newer libc does not run on this machine.
versions=$(apt-cache "${apt[@]}" madison etcd-server | awk -F ' *\\| *' '{ print $2 }' | sort -Vru) || versions=""
[ -n "$versions" ] || fail "$mirror has no package etcd-server in unstable, testing or stable"
refused=""
for version in $versions; do
	unpack "etcd-server=$version" "etcd-client=$version" ||
		fail "cannot download etcd-server $version: $(cat "$work/output")"
	if found=$(etcd_version "$work/root/usr/bin"); then
		mkdir -p "$folder"
		cp "$work/root/usr/bin/"etcd{ctl,utl,} "$folder/"
		echo "etcd $found in $folder, from $mirror"
		exit
	fi
	refused="$refused $version"
done
fail "none of the versions in $mirror runs on this machine:$refused"
