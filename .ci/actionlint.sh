#!/usr/bin/env bash
# Install actionlint, which judges the workflows, from conda-forge into FOLDER. Keeps an existing one. Prints the reason
# and exits with 1 if it is unavailable or does not run.
# usage: actionlint.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no actionlint: $1" >&2
	exit 1
}

if [ ! -x "$folder/bin/actionlint" ]; then
	command -v micromamba >/dev/null || fail "micromamba is required to install it, but is not on PATH"
	output=$(micromamba create --yes --quiet --no-deps --prefix "$(realpath -m "$folder")" --override-channels \
		--channel conda-forge actionlint 2>&1) || fail "cannot download it: $output"
fi
output=$("$folder/bin/actionlint" --version 2>&1) || fail "$output"
echo "actionlint ${output%%$'\n'*} in $folder"
