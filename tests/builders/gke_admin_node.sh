# shellcheck shell=sh disable=SC2154 # `how` is set by a line that the caller prepends
# Give a kubeadm control-plane node the layout of an older GKE on-prem admin cluster: etcd runs as a non-root user, and
# /var/lib/etcd is a symlink or a bind mount to the path of its data disk. Run this once, as root.
# Variables: how (link, mount).
owner=2001:2001 real=/opt/data/var/lib/etcd manifests=/etc/kubernetes/manifests aside=/root/gke-aside
[ ! -d "$real" ] || exit 0

is_running() { # PROCESS_NAME
	grep -qslx "$1" /proc/[0-9]*/comm
}

mkdir -p "$aside" "${real%/*}"
mv "$manifests/etcd.yaml" "$manifests/kube-apiserver.yaml" "$aside"
tries=0
while is_running etcd || is_running kube-apiserver; do
	tries=$((tries + 1))
	[ $tries -lt 50 ] || exit 1
	sleep 1
done

mv /var/lib/etcd "$real"
case $how in
link) ln -s "$real" /var/lib/etcd ;;
mount) mkdir /var/lib/etcd && mount --bind "$real" /var/lib/etcd ;;
esac
chown -R "$owner" "$real" /etc/kubernetes/pki/etcd
sed -i "s/^  hostNetwork: true/&\n  securityContext:\n    runAsGroup: ${owner#*:}\n    runAsUser: ${owner%:*}/" "$aside/etcd.yaml"
mv "$aside/etcd.yaml" "$aside/kube-apiserver.yaml" "$manifests"
