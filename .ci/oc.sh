#!/usr/bin/env bash
# Install OpenShift's oc from conda-forge into FOLDER. Keeps an existing installation.
# Prints the reason and exits with 1 if it is unavailable or cannot run on this machine.
# usage: oc.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no oc: $1" >&2
	exit 1
}

if [ ! -x "$folder/bin/oc" ]; then
	command -v micromamba >/dev/null || fail "micromamba is required to install it, but is not on PATH"
	output=$(micromamba create --yes --quiet --prefix "$folder" --channel conda-forge openshift-cli 2>&1) ||
		fail "cannot download its package: $output"
fi
output=$("$folder/bin/oc" version --client 2>&1) || fail "$output"
echo "oc in $folder"
