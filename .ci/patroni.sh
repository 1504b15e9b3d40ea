#!/usr/bin/env bash
# shellcheck disable=SC2154 # debian.sh sets work and apt
# Unpack Debian's Patroni and PostgreSQL into FOLDER, with the packages that they need and this machine lacks. Keeps an
# existing installation. Prints the reason and exits with 1 if they are unavailable or do not run.
# usage: patroni.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no Patroni: $1" >&2
	exit 1
}

# shellcheck source=/dev/null
. "$(dirname "$0")/debian.sh"

if [ ! -x "$folder/usr/bin/patroni" ]; then
	fetch_package_lists "$(own_suite)"
	server=$(apt-cache "${apt[@]}" depends postgresql | awk '$1 == "Depends:" { print $2; exit }')
	wanted=(patroni python3-kubernetes "$server" "${server/-/-client-}" libpq5)
	missing=$(apt-get "${apt[@]}" install --simulate --no-install-recommends --no-upgrade "${wanted[@]}" 2>&1) ||
		fail "cannot resolve its packages: $missing"
	mapfile -t packages < <({ printf '%s\n' "${wanted[@]}" && awk '$1 == "Inst" { print $2 }' <<<"$missing"; } | sort -u)
	unpack "${packages[@]}" || fail "cannot download its packages: $(cat "$work/output")"
	rm -rf "$folder"
	mkdir -p "$folder.new"
	cp -a "$work/root/usr" "$folder.new/"
	mv "$folder.new" "$folder"
fi
output=$(PYTHONPATH=$folder/usr/lib/python3/dist-packages LD_LIBRARY_PATH=$folder/usr/lib/x86_64-linux-gnu \
	/usr/bin/python3 "$folder/usr/bin/patroni" --version 2>&1) || fail "$output"
echo "$output in $folder"
