#!/bin/sh
# Exit with 1 unless this is Linux on x86-64, and print the command that runs `make TARGET` in a container.
# usage: platform.sh TARGET
set -eu
system=$(uname -sm)
[ "$system" != "Linux x86_64" ] || exit 0
# The container works on its own clone, so that it leaves no Linux programs in this one.
inside="git config --global safe.directory \"*\" && git clone /src /holdfast && cd /holdfast && make $1"
cat >&2 <<EOF
error: make $1 needs Linux on x86-64, but this is $system. To run it in a container:
  docker run --rm -it --init --platform linux/amd64 -v "\$PWD:/src:ro" python:3.14-bookworm sh -c '$inside'
EOF
exit 1
