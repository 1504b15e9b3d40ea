#!/bin/sh
# Install the pinned uv into FOLDER/bin, using PYTHON or any other Python 3 with pip or venv. Falls back to the uv on
# PATH. uv then fetches the Python that the project needs.
# usage: uv.sh FOLDER PYTHON
set -eu
folder=$1
pinned=$(dirname "$0")/../requirements/uv.txt

install() { # PIP…: a command that installs packages
	"$@" --quiet --disable-pip-version-check --require-hashes -r "$pinned"
}

rm -rf "$folder"
for python in "$2" python3 python; do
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
if own=$(command -v uv); then
	mkdir -p "$folder/bin"
	ln -s "$own" "$folder/bin/uv"
	exit
fi
advice=
! command -v apt-get >/dev/null || advice=": sudo apt-get install python3-venv"
echo "error: found neither uv nor a Python 3 with pip or venv; install one of them$advice" >&2
exit 1
