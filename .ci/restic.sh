#!/usr/bin/env bash
# Unpack restic, which runs the manual's recipe, from Debian into FOLDER. Keeps an existing one. Prints the
# reason and exits with 1 if it is unavailable or does not run.
# usage: restic.sh FOLDER
# shellcheck disable=SC2154 # debian.sh sets work
set -euo pipefail
folder=$1

fail() {
	echo "no restic: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"

if [ ! -x "$folder/restic" ]; then
	fetch_package_lists "$(own_suite)"
	unpack restic || fail "$(cat "$work/output")"
	install -D "$work/root/usr/bin/restic" "$folder/restic"
fi
output=$("$folder/restic" version 2>&1) || fail "$output"
echo "${output%%$'\n'*} in $folder"
