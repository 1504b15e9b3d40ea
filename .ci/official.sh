#!/usr/bin/env bash
# Download the official builds of a Kubernetes release's newest patch, and of the etcd that its kubeadm installs, into
# FOLDER. Checks their published hashes. Keeps an existing installation.
# usage: official.sh RELEASE FOLDER, where RELEASE is like 1.37
set -euo pipefail
release=$1 folder=$2

get() {
	curl --fail --silent --show-error --location --retry 3 "$@"
}

if [ ! -x "$folder/etcd" ]; then
	mkdir -p "$folder"
	cd "$folder"
	version=$(get "https://dl.k8s.io/release/stable-$release.txt")
	for name in kubeadm kubelet kubectl kube-apiserver kube-controller-manager kube-scheduler kube-proxy; do
		url=https://dl.k8s.io/release/$version/bin/linux/amd64/$name
		get --output "$name" "$url"
		echo "$(get "$url.sha256")  $name" | sha256sum --check --quiet
		chmod +x "$name"
	done
	etcd=v$(./kubeadm config images list --kubernetes-version "$version" | sed -n 's|.*/etcd:\([0-9.]*\).*|\1|p')
	url=https://github.com/etcd-io/etcd/releases/download/$etcd archive=etcd-$etcd-linux-amd64.tar.gz
	get --output "$archive" "$url/$archive"
	get "$url/SHA256SUMS" | sha256sum --check --quiet --ignore-missing
	tar -xzf "$archive" --strip-components 1 --wildcards '*/etcdutl' '*/etcdctl' '*/etcd'
	rm "$archive"
	folder=.
fi
echo "$("$folder/kubelet" --version) with $("$folder/etcd" --version | head -n 1)"
