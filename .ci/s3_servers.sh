#!/usr/bin/env bash
# Install S3 programs from conda-forge, each into a folder of its name below FOLDER, for tests/interop. Keeps existing
# installations. Prints the reason and exits with 1 if one is unavailable.
# usage: s3_servers.sh FOLDER garage|seaweedfs|rclone|minio-client...
set -euo pipefail
folder=$1
shift

fail() {
	echo "no $package: $1" >&2
	exit 1
}

for package in "$@"; do
	program=${package/seaweedfs/weed}
	program=${program/minio-client/mc}
	if [ ! -x "$folder/$package/bin/$program" ]; then
		command -v micromamba >/dev/null || fail "micromamba is required to install it, but is not on PATH"
		output=$(micromamba create --yes --quiet --prefix "$folder/$package" --override-channels --channel conda-forge "$package" 2>&1) ||
			fail "cannot download it: $output"
	fi
	echo "$program in $folder/$package"
done
