#!/usr/bin/env bash
# Build the image as `holdfast`, and try it with a read-only root and an unknown uid. It is not published.
# usage: image.sh [OPTION OF DOCKER BUILD...]
set -euo pipefail
cd "$(dirname "$0")/.."
docker build --quiet --tag holdfast "$@" .
run=(docker run --rm --interactive --read-only --user 4711 --network none)
"${run[@]}" holdfast snapshot inspect - <tests/data/kubeadm-a.db.zst
"${run[@]}" holdfast cluster apply --validate -f - <docs/examples/cluster.yaml
"${run[@]}" --entrypoint ssh holdfast -G node.example </dev/null >/dev/null
