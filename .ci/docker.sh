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
programs=(runc containerd containerd-shim-runc-v2 ctr docker dockerd)

is_complete() {
	for each in "${programs[@]}"; do [ -x "$folder/$each" ] || return 1; done
}

if ! is_complete; then
	fetch_package_lists "$(own_suite)"
	packages=(docker.io containerd runc)
	# Since Debian 13, the client has a package of its own.
	[ -z "$(apt-cache "${apt[@]}" madison docker-cli)" ] || packages+=(docker-cli)
	unpack "${packages[@]}" || fail "cannot download its packages: $(cat "$work/output")"
	mkdir -p "$folder"
	for each in "${programs[@]}"; do
		file=$(find "$work"/root/usr/{bin,sbin} -type f -name "$each" -print -quit)
		[ -n "$file" ] || fail "$each is in none of the packages ${packages[*]}"
		cp "$file" "$folder/"
	done
fi
for each in docker dockerd runc; do output=$("$folder/$each" --version 2>&1) || fail "$output"; done
echo "$("$folder/dockerd" --version) in $folder"
