#!/usr/bin/env bash
# Build a release's files in FOLDER: the wheel, the tested versions of its dependencies, the packaged stack, and their
# checksums. Fails unless the wheel has this VERSION, and reads a snapshot when it is installed outside the clone.
# usage: wheel.sh FOLDER VERSION
set -euo pipefail
mkdir -p "$1"
folder=$(realpath "$1") version=$2
cd "$(dirname "$0")/.."
make setup
.ci/wheels.sh .tools/wheels
uv=$PWD/.tools/uv/bin/uv python=$PWD/.venv/bin/python snapshot=$PWD/tests/data/kubeadm-a.db.zst
"$uv" build --quiet --wheel --python "$python" --no-build-isolation --no-create-gitignore --out-dir "$folder"
cp requirements/development.txt "$folder/constraints.txt"
"$python" -m holdfast.runtime.deploy.release "$folder"

cd "$folder"
wheel=holdfast-$version-py3-none-any.whl
if [ ! -f "$wheel" ]; then
	echo "error: the package's version is not $version; correct the tag or version.py" >&2
	exit 1
fi
environment=$(mktemp -d)
trap 'rm -rf "$environment"' EXIT
"$uv" venv --quiet --python "$python" "$environment"
"$uv" pip install --quiet --python "$environment/bin/python" --constraints constraints.txt "./$wheel"
"$environment/bin/holdfast" snapshot inspect "$snapshot"
sha256sum "$wheel" constraints.txt "holdfast-$version-aws.zip" >SHA256SUMS
