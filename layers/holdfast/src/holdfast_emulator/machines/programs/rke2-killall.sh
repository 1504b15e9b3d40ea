# shellcheck shell=sh
# rke2-killall.sh: stops the service and its remaining pods, which it finds only under RKE2_DATA_DIR.
data=${RKE2_DATA_DIR:-/var/lib/rancher/rke2}
systemctl stop rke2-server
grep -lxE 'etcd|kube-apiserver' /proc/[0-9]*/comm | while IFS= read -r each; do
	each=${each%/comm}
	! tr '\0' ' ' <"$each/cmdline" | grep -qF "$data/" || kill -KILL "${each#/proc/}"
done
