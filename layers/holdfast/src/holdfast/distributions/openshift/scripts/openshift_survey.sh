# shellcheck shell=sh disable=SC2012,SC2034,SC2154 # frames.sh, host.sh and openshift.sh come before this script
# Survey an OpenShift control-plane host, and the cluster through its API server. Omits whatever is unreadable.
# Read-only, except that `oc` caches API discovery in root's home, as it does for the vendor's scripts.
#
# Variables: tool_names, limit_s (no API query starts after that many seconds).
began=$(date +%s)
etcd_scripts=$resources/etcd-certs/configmaps/etcd-scripts
data=/var/lib/etcd

scripts() { # list the vendor's scripts, and the marks that identify their generation
	for name in cluster-backup.sh cluster-restore.sh disable-etcd.sh quorum-restore.sh; do
		[ ! -f "$root/usr/local/bin/$name" ] || echo "script=$name"
	done
	set -- "$root/usr/local/bin/cluster-backup.sh" "$root/usr/local/bin/cluster-restore.sh" "$root$etcd_scripts/etcd-common-tools"
	! grep -qs -e '--force' "$1" || echo mark=force
	! grep -qs 'Checking in different directory' "$1" "$3" || echo mark=fallback
	! grep -qs -e etcdutl -e etcd-readyz "$@" || echo mark=etcdutl
	! grep -qs backup_remaining_etcd_data_dir_contents "$3" || echo mark=moves-strays
	! command -v oc >/dev/null || echo mark=oc
	! is_pacemaker_managed || echo mark=pacemaker
}

data_entries() { # list the data directory; append / to etcd_perf* if it is a directory
	ls -A "$root$data" | while IFS= read -r name; do
		case $name in
		revision.json.*) sleep 1 && [ ! -e "$root$data/$name" ] || echo "$name" ;; # a short-lived temporary file
		etcd_perf*) if [ -d "$root$data/$name" ]; then echo "$name/"; else echo "$name"; fi ;;
		*) echo "$name" ;;
		esac
	done
}

component_dirs() { # print the resource folders that the live manifests refer to
	for name in etcd kube-apiserver kube-controller-manager kube-scheduler; do
		grep -oshE "$resources/$name-pod-[0-9]+" "$root$manifests/$name-pod.yaml" | head -n 1
	done
}

etcd_certificate_paths() { # print the host paths of the certificates in etcd.env
	sed -n 's/^\(export \)\{0,1\}ETCDCTL_[A-Z]*="\{0,1\}\(\/[^" ]*\).*/\2/p' "$root$etcd_scripts/etcd.env" |
		sed "s|^/etc/kubernetes/static-pod-certs/|$resources/etcd-certs/|"
}

paths() {
	{
		etcd_certificate_paths
		printf '%s\n' "$data" /home/core "$manifests" "$oc_config"
		component_dirs | while IFS= read -r folder; do
			printf '%s\n' "$folder" "$folder/secrets/encryption-config/encryption-config"
		done
	} 2>/dev/null | sort -u | while IFS= read -r path; do kind_of "$path"; done
}

# The folders of the default backup policy, of the automatic backups before 5.1, and of the vendor's guide to cluster-backup.sh.
own_backups() { # print "SIZE MTIME PATH" for the newest snapshots that have their archive
	for folder in /etc/kubernetes/cluster-backup /var/lib/etcd-auto-backup /home/core; do
		for each in "$root$folder"/snapshot_*.db "$root$folder"/*/snapshot_*.db "$root$folder"/*/*/snapshot_*.db; do
			stamp=${each##*/snapshot_}
			[ ! -f "${each%/*}/static_kuberesources_${stamp%.db}.tar.gz" ] || stat -c '%s %Y %n' "$each"
		done
	done | sed "s| $root/| /|" | grep -v ' /home/core/holdfast-' | sort -k 2nr | head -n 20
}

pods() { # print the etcd and API manifests for their images
	redact label=manifest "$root$manifests/etcd-pod.yaml" "$root$manifests/kube-apiserver-pod.yaml"
}

api() { # NAME ARGUMENTS of oc get: print a section with the result, or a "failed" section with the error
	question=$1
	shift
	[ $silent -eq 0 ] && [ $(($(date +%s) - began)) -le "$limit_s" ] || return 0
	asked=$((asked + 1))
	if answer=$(ask_oc get "$@" 2>said </dev/null && echo .); then
		answer=${answer%.}
		# Proxy URLs may contain a password, so report only whether any are set.
		[ "$question:$answer" = proxy: ] || [ "$question" != proxy ] || answer=yes
		printf '%s' "$answer" | head -c 32768 | section "api $question"
	else
		tail -n 3 said | head -c 1000 | section "api $question failed"
		# If the first query fails, skip the rest: each would time out too.
		[ $asked -gt 1 ] || silent=1
	fi
	rm -f said
}

condition_path() { # TYPE FIELD: print the jsonpath of a condition's field
	printf '{.status.conditions[?(@.type=="%s")].%s}' "$1" "$2"
}

cluster() { # one row per line with tab-separated fields; a message, which may span lines, comes last
	asked=0 silent=0
	api version clusterversion version -o \
		"jsonpath={.status.desired.version}{\"\\t\"}$(condition_path Progressing status){\"\\t\"}{.metadata.creationTimestamp}"
	api infrastructure infrastructure cluster -o \
		'jsonpath={.status.controlPlaneTopology}{"\t"}{.status.platform}{"\t"}{.status.infrastructureName}'
	api operators clusteroperators -o "jsonpath={range .items[*]}{.metadata.name}{\"\\t\"}$(condition_path Available \
		status){\"\\t\"}$(condition_path Progressing status){\"\\t\"}$(condition_path Degraded status){\"\\n\"}{end}"
	for server in kubeapiserver openshiftapiserver authentication; do
		api "encryption $server" "${server}s.operator.openshift.io" cluster -o \
			"jsonpath=$(condition_path Encrypted reason){\"\\n\"}$(condition_path Encrypted message)"
	done
	api proxy proxy cluster -o \
		'jsonpath={.spec.httpProxy}{.spec.httpsProxy}{.status.httpProxy}{.status.httpsProxy}'
	api etcd etcd cluster -o "jsonpath={.spec.unsupportedConfigOverrides.useUnsupportedUnsafeNonHANonProductionUnstableEtcd}{\"\\n\"}$(
		condition_path EtcdMembersAvailable status
	){\"\\n\"}$(condition_path EtcdMembersAvailable message)"
	api nodes nodes -l node-role.kubernetes.io/master -o "jsonpath={range .items[*]}{.metadata.name}{\"\\t\"}$(condition_path Ready \
		status){\"\\t\"}$(condition_path Ready lastTransitionTime){\"\\t\"}{.spec.taints[*].key}{\"\\t\"}{.status.addresses[*].address}{\"\\n\"}{end}"
	api machines machines.machine.openshift.io -n openshift-machine-api -l machine.openshift.io/cluster-api-machine-role=master -o \
		'jsonpath={range .items[*]}{.metadata.name}{"\t"}{.status.nodeRef.name}{"\t"}{.status.phase}{"\t"}{.status.providerStatus.instanceState}{"\n"}{end}'
	api machine-set controlplanemachinesets.machine.openshift.io cluster -n openshift-machine-api -o 'jsonpath={.spec.state}'
	api pods pods -n openshift-etcd -l k8s-app=etcd -o "jsonpath={range .items[*]}{.metadata.name}{\"\\t\"}{.spec.nodeName}{\"\\t\"}{.status.phase}{\"\\t\"}$(
		condition_path Ready status
	){\"\\t\"}{.status.containerStatuses[*].restartCount}{\"\\t\"}{.status.containerStatuses[*].state.waiting.reason}{\"\\n\"}{end}"
}

kubelet=$(processes kubelet | head -n 1)
kubelet=$([ -z "$kubelet" ] || arguments "$kubelet")
kubeconfig=$(echo "$kubelet" | flag kubeconfig)
kubeconfig=${kubeconfig:-/var/lib/kubelet/kubeconfig}
client_files=$(kubelet_client 2>/dev/null)

{
	about_host 2>/dev/null | section about
	tools | section tools
	kubelet_flags | section kubelet
	kubelet_certificate | section kubelet-certificate
	scripts | section scripts
	for each in $(processes etcd); do arguments "$each"; done 2>/dev/null |
		grep -E '^--(listen-client-http-urls|wal-dir)=' | section etcd-flags
	[ ! -r "$root$etcd_scripts/etcd.env" ] || head -c 65536 "$root$etcd_scripts/etcd.env" | section etcd-env
	pods
	for folder in "$root$manifests"/*.yaml; do [ ! -f "$folder" ] || echo "${folder##*/}"; done | head -n 40 | section manifests
	data_entries 2>/dev/null | head -n 60 | section data
	ls -A "$root$data-backup" 2>/dev/null | head -n 60 | section saved
	head -c 8192 "$root$data/revision.json" 2>/dev/null | section revision
	there=$(paths)
	printf '%s\n' "$there" | section paths
	disks | section disks
	inventory | section inventory
	key_service 2>/dev/null | section key-service
	own_backups 2>/dev/null | section own-snapshots
	cluster 2>/dev/null
} | pack holdfast-openshift-survey-1
