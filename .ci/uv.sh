#!/bin/sh
# Install the pinned uv into FOLDER/bin, using PYTHON or any other Python 3 with pip or venv. Falls back to the uv on
# PATH, and then to installing pip. uv then fetches the Python that the project needs.
# usage: uv.sh FOLDER PYTHON
set -eu
folder=$1
pinned=$(dirname "$0")/../requirements/uv.txt
# These would install uv outside FOLDER.
export PIP_USER=no
unset PIP_TARGET PIP_PREFIX PIP_ROOT

install() { # PIP…: a command that installs packages
	PIP_ROOT_USER_ACTION=ignore "$@" --quiet --disable-pip-version-check --require-hashes -r "$pinned"
}

try_pythons() { # PYTHON: exits the script once one of them has tried to install uv
	for python in "$1" python3 python; do
		# A command on PATH may not run, such as a pyenv shim for a missing version.
		"$python" -c 'import sys; sys.exit(sys.version_info < (3, 8))' 2>/dev/null || continue
		if "$python" -m venv "$folder" >/dev/null 2>&1; then
			install "$folder/bin/pip" install
			exit
		fi
		rm -rf "$folder"
		# Debian's Python has no venv without the package python3-venv.
		if "$python" -m pip --version >/dev/null 2>&1; then
			install "$python" -m pip install --target "$folder"
			exit
		fi
	done
}

rm -rf "$folder"
try_pythons "$2"
if own=$(command -v uv); then
	mkdir -p "$folder/bin"
	ln -s "$own" "$folder/bin/uv"
	exit
fi
# Debian's python3 comes without pip too.
"$(dirname "$0")/system.sh" pip3:python3-pip ''
try_pythons "$2"
echo "error: found neither uv nor a Python 3.8 or later with pip or venv; install one of them" >&2
exit 1
