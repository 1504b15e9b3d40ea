#!/usr/bin/env bash
# Print the Python 3.14 for CI. If the one on PATH was built without profile-guided optimization, which is pyenv's
# default, install conda-forge's into FOLDER: the tests spend most of their CPU time in the interpreter.
# usage: python.sh FOLDER
set -euo pipefail
folder=$1
optimized='import sys, sysconfig; sys.exit("--enable-optimizations" not in sysconfig.get_config_var("CONFIG_ARGS"))'

keep() { # [REASON]
	[ $# -eq 0 ] || echo "no optimized Python, so the tests take longer: $1" >&2
	echo python3.14
	exit
}

if python3.14 -c "$optimized" 2>/dev/null; then keep; fi
if [ ! -x "$folder/bin/python3.14" ]; then
	command -v micromamba >/dev/null || keep "micromamba is required to install it, but is not on PATH"
	output=$(micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge python=3.14 2>&1) ||
		keep "cannot download it: $output"
fi
echo "$folder/bin/python3.14"
