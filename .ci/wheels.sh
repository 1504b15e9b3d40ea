#!/usr/bin/env bash
# Download the wheels that the image's build installs into FOLDER, because the tests have no network. Fails unless the
# command line's dependencies also have wheels for Apple silicon and for Linux on arm64.
# usage: wheels.sh FOLDER
set -euo pipefail
mkdir -p "$1"
folder=$(realpath "$1")
cd "$(dirname "$0")/.."
uv=(.tools/uv/bin/uv --quiet pip) python=(--python .venv/bin/python)
"${uv[@]}" compile "${python[@]}" --constraints requirements/development.txt pyproject.toml - <<<hatchling >"$folder/pins.txt"
for platform in aarch64-apple-darwin aarch64-manylinux_2_28; do
	"${uv[@]}" install "${python[@]}" --dry-run --target "$folder/none" --python-platform $platform --only-binary :all: -r "$folder/pins.txt"
done
"$(realpath .venv/bin/python)" -m pip download --quiet --disable-pip-version-check --no-deps --dest "$folder" -r "$folder/pins.txt"
