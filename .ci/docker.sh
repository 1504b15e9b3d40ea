#!/usr/bin/env bash
# shellcheck disable=SC2154 # debian.sh sets work, mirror and apt
# Unpack Debian's Docker into FOLDER, for test nodes that run containers: dockerd, docker, containerd, its shim, ctr and
# runc. Keeps an existing installation. Prints the reason and exits with 1 if it is unavailable or does not run.
# usage: docker.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no Docker: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"
if [ ! -x "$folder/ctr" ]; then
	fetch_package_lists "$(own_suite)"
	unpack docker.io containerd runc || fail "cannot download its packages: $(cat "$work/output")"
	mkdir -p "$folder"
	cp "$work"/root/usr/{sbin/runc,bin/containerd,bin/containerd-shim-runc-v2,bin/ctr,bin/docker,sbin/dockerd} "$folder/"
fi
for each in dockerd runc; do output=$("$folder/$each" --version 2>&1) || fail "$output"; done
echo "$("$folder/dockerd" --version) in $folder"
