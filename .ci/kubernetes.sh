#!/usr/bin/env bash
# Install Kubernetes 1.34 from conda-forge into FOLDER, for tests/lab: the control plane, kubelet, kubeadm and kubectl.
# Keeps an existing installation. Prints the reason and exits with 1 if it is unavailable or cannot run on this machine.
# usage: kubernetes.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no Kubernetes: $1" >&2
	exit 1
}

[ "$(id -u)" -eq 0 ] || fail "its nodes run in Linux namespaces, which require root"
[ -w /sys/fs/cgroup/cpu ] || fail "/sys/fs/cgroup has no writable cgroup v1 hierarchy"
if [ ! -x "$folder/bin/kubelet" ]; then
	command -v micromamba >/dev/null || fail "micromamba is required to install it, but is not on PATH"
	output=$(micromamba create --yes --quiet --prefix "$folder" --channel conda-forge kubernetes-{server,node,client}=1.34 2>&1) ||
		fail "cannot download its packages: $output"
fi
output=$("$folder/bin/kubelet" --version 2>&1) || fail "$output"
echo "$output in $folder"
