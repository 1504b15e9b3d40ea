#!/usr/bin/env bash
# Install Kubernetes 1.34 and Helm 4 from conda-forge into FOLDER: the control plane, kubelet, kubeadm, kubectl and helm.
# Keeps an existing installation. Prints the reason and exits with 1 if it is unavailable or cannot run on this machine.
# usage: kubernetes.sh FOLDER
set -euo pipefail
folder=$1

fail() {
	echo "no Kubernetes: $1" >&2
	exit 1
}

if [ ! -x "$folder/bin/kubelet" ] || [ ! -x "$folder/bin/helm" ]; then
	command -v micromamba >/dev/null || fail "micromamba is required to install it, but is not on PATH"
	action=create
	[ ! -d "$folder/conda-meta" ] || action=install
	output=$(micromamba "$action" --yes --quiet --prefix "$folder" --channel conda-forge \
		kubernetes-{server,node,client}=1.34 kubernetes-helm=4 2>&1) || fail "cannot download its packages: $output"
fi
output=$("$folder/bin/kubelet" --version 2>&1) || fail "$output"
echo "$output in $folder"
