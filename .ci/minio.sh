#!/usr/bin/env bash
# Install the MinIO server from conda-forge into FOLDER, for tests/interop. Keeps an existing installation. Prints the
# reason and exits with 1 if MinIO is unavailable or does not run.
# usage: minio.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no MinIO: $1" >&2
	exit 1
}

if [ ! -x "$folder/bin/minio" ]; then
	command -v micromamba >/dev/null || fail "micromamba is required to install it, but is not on PATH"
	output=$(micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge minio-server 2>&1) ||
		fail "cannot download minio-server: $output"
fi
output=$("$folder/bin/minio" --version 2>&1) || fail "$output"
echo "${output%%$'\n'*} in $folder"
