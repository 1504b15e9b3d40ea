#!/usr/bin/env bash
# Unpack age, which reads the encrypted copy as the manual says, from Debian into FOLDER. Keeps an existing one.
# Prints the reason and exits with 1 if it is unavailable or does not run.
# usage: age.sh FOLDER
# shellcheck disable=SC2154 # debian.sh sets work
set -euo pipefail
folder=$1

fail() {
	echo "no age: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"

if [ ! -x "$folder/age" ]; then
	fetch_package_lists "$(own_suite)"
	unpack age || fail "$(cat "$work/output")"
	install -D "$work/root/usr/bin/age" "$folder/age"
fi
output=$("$folder/age" --version 2>&1) || fail "$output"
echo "age ${output%%$'\n'*} in $folder"
