# shellcheck shell=sh disable=SC2154,SC2016 # shell.py sets machines, api and cluster; the nodes expand the commands
# `disaster KIND` damages the cluster of `holdfast demo --shell`. It changes only the demo's own machines.
set -eu

on() { # "NODE..." COMMAND
	for node in $1; do "$machines/$node/enter" sh -c "$2"; done
}

until_true() { # "NODE..." COMMAND: waits up to two minutes
	tries=0
	until on "$1" "$2" >/dev/null 2>&1; do
		[ $((tries += 1)) -lt 120 ] || { echo "error: timed out on $1: $2" >&2 && exit 1; }
		sleep 1
	done
}

# Without its kubelet, a node does not restart etcd before the damage is complete.
damage() { # "NODE..." COMMAND
	on "$1" 'systemctl stop kubelet; read -r pid _ </run/containers/etcd && kill -KILL $pid 2>/dev/null; true'
	on "$1" "$2"
	on "$1" 'systemctl start kubelet'
}

all="n1 n2 n3"
corrupt='dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=64 conv=notrunc status=none'
curl="curl -fsS -o /dev/null -m 10 --cacert /etc/kubernetes/pki/ca.crt --cert /etc/operator.pem"

case ${1:-} in
kubelet)
	on "$all" 'systemctl stop kubelet; for each in /run/containers/*; do read -r pid _ <$each && kill $pid; done'
	until_true "$all" '! grep -qsx -e etcd -e kube-apiserver /proc/[0-9]*/comm'
	echo "kubelet and its pods are stopped on all nodes"
	;;
repair)
	on "$all" 'systemctl restart kubelet'
	until_true n1 "$curl $api/readyz"
	echo "kubelet is running again"
	;;
objects)
	on n1 "$curl -X DELETE $api/api/v1/namespaces/kube-system/configmaps/kubeadm-config"
	echo "ConfigMap kube-system/kubeadm-config is deleted"
	;;
member)
	damage n3 "$corrupt"
	until_true n1 "$curl $api/readyz"
	echo "etcd's database is corrupt on n3"
	;;
quorum)
	damage "n2 n3" "$corrupt"
	until_true n1 "! $curl $api/readyz"
	echo "etcd's database is corrupt on n2 and n3"
	;;
etcd)
	damage "$all" "$corrupt"
	echo "etcd's database is corrupt on all nodes"
	;;
wipe)
	damage "$all" 'rm -rf /var/lib/etcd/member'
	until_true n1 "$curl $api/readyz"
	echo "etcd has started again without its data"
	;;
machines)
	on "$all" 'rm -f /etc/kubernetes/manifests/*'
	until_true "$all" '[ -z "$(ls /run/containers)" ]'
	on "$all" 'systemctl stop kubelet; rm -rf /etc/kubernetes /var/lib/etcd* /var/lib/kubelet'
	echo "n1, n2 and n3 are empty machines, with only kubelet and a container runtime"
	;;
restore)
	echo "restoring with a faulty disk on n2"
	damage "$all" "$corrupt"
	trap 'on n2 "rm -f /usr/local/bin/mv"' EXIT
	on n2 'cat >/usr/local/bin/mv && chmod 755 /usr/local/bin/mv' <<-'END'
		#!/bin/sh
		case $1 in */new/member) echo "mv: Input/output error" >&2 && exit 1 ;; esac
		exec /usr/bin/mv "$@"
	END
	holdfast restore run "$cluster" latest >/dev/null
	holdfast restore approve latest --confirm "$cluster" --wait 2>&1 | grep '^error'
	echo "the disk works again"
	;;
*)
	echo "usage: disaster kubelet|repair|objects|member|quorum|etcd|wipe|machines|restore" >&2
	exit 2
	;;
esac
