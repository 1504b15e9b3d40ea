#!/usr/bin/env bash
# Unpack promtool, which judges the metrics and alert rules, from Debian into FOLDER. Keeps an existing one. Prints the
# reason and exits with 1 if it is unavailable or does not run.
# usage: promtool.sh FOLDER
# shellcheck disable=SC2154 # debian.sh sets work
set -euo pipefail
folder=$1

fail() {
	echo "no promtool: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"

if [ ! -x "$folder/promtool" ]; then
	fetch_package_lists "$(own_suite)"
	# Debian 12 has it in the server's package.
	unpack promtool || unpack prometheus || fail "$(cat "$work/output")"
	install -D "$work/root/usr/bin/promtool" "$folder/promtool"
fi
output=$("$folder/promtool" --version 2>&1) || fail "$output"
echo "${output%%$'\n'*} in $folder"
