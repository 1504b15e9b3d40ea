# shellcheck shell=sh disable=SC2034,SC2154 # frames.sh and host.sh come before this script
# Survey an RKE1 node. Read-only; omits whatever is unreadable.
#
# Variables: tool_names.

container() { # NAME: print one fact per line, or nothing if the container does not exist
	within 10 docker inspect --type container --format 'running={{.State.Running}}{{println}}image={{.Config.Image}}
{{range .Mounts}}mount={{.Source}}:{{.Destination}}{{println}}{{end}}{{range .Args}}argument={{.}}{{println}}{{end}}' "$1"
}

rancher() { # if Rancher created the cluster, it runs an agent pod on every host
	within 10 docker ps --filter name=cattle-node-agent --format '{{.Names}}' | grep -q . && echo rancher=runs
}

mount_source() { # PATH: print the host folder that is mounted there
	printf '%s\n' "$etcd" "$apiserver" "$worker" | sed -n "s|^mount=\(/.*\):$1/\{0,1\}\$|\1|p" | head -n 1
}

paths() { # print etcd's mounts, and the files that a new node needs besides the database
	printf '%s\n' "$etcd" | sed -n 's|^mount=\(/.*\):/.*|\1|p' | while IFS= read -r path; do kind_of "$path"; done
	for each in "$root$kubernetes"/* "$root$kubernetes"/ssl/*; do kind_of "${each#"$root"}"; done
}

etcd=$(container etcd 2>/dev/null)
apiserver=$(container kube-apiserver 2>/dev/null)
worker=$(container kubelet 2>/dev/null)
kubernetes=$(mount_source /etc/kubernetes)
kubernetes=${kubernetes:-/etc/kubernetes}
kubelet=$(processes kubelet | head -n 1)
kubelet=$([ -z "$kubelet" ] || arguments "$kubelet")
kubeconfig=$kubernetes/ssl/kubecfg-kube-node.yaml
client_files=$(kubelet_client 2>/dev/null)

{
	{
		about_host
		echo "kubernetes=$kubernetes"
		rancher
	} 2>/dev/null | section about
	tools | section tools
	kubelet_flags | section kubelet
	kubelet_certificate | section kubelet-certificate
	printf '%s\n' "$etcd" | section etcd
	# Omit the other arguments, which Holdfast does not need.
	printf '%s\n' "$apiserver" | grep -E '^(running|image|mount|argument=--encryption-provider-config)=' | section kube-apiserver
	there=$(paths 2>/dev/null)
	printf '%s\n' "$there" | section paths
	disks | section disks
	inventory | section inventory
	expiries | section expiries
	key_service 2>/dev/null | section key-service
	own_snapshots /opt/rke/etcd-snapshots | section own-snapshots
} | pack holdfast-rke1-survey-1
