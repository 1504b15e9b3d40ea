# shellcheck shell=sh disable=SC2034,SC2154 # frames.sh, host.sh and containers.sh come before this script
# Survey a user cluster whose control plane runs as pods, with the admin workstation's kubectl. Read-only.
#
# Variables: kubeconfig, pod_namespace, tool_names.
kubelet="" there="" problem=""

query() { # KINDS TEMPLATE: query the admin cluster, unless an earlier query failed
	answer=""
	[ -z "$problem" ] || return 0
	answer=$(output_of kube get "$1" --request-timeout 15s -o "jsonpath=$2") || problem=$answer answer=""
}

member() { # get the settings that a utility pod copies from etcd's pod; --data-dir is the only flag reported
	etcd='{.spec.template.spec.containers[?(@.name=="kube-etcd")]'
	query statefulsets/kube-etcd "replicas={.spec.replicas}
service={.spec.serviceName}
image=$etcd.image}
mounts=$etcd.volumeMounts}
user=$etcd.securityContext}
security={.spec.template.spec.securityContext}
tolerations={.spec.template.spec.tolerations}
selector={.spec.template.spec.nodeSelector}
affinity={.spec.template.spec.affinity.nodeAffinity}
pull={.spec.template.spec.imagePullSecrets}
flags=$etcd.command} $etcd.args}
"
	case $problem in *NotFound*) problem="" ;; esac # the user cluster is gone, but other queries may still work
	answer=$(printf '%s\n' "$answer" | sed -e 's/^flags=.*--data-dir[=", ]*\([^", ]*\).*/data=\1/' -e '/^flags=/d')
}

if ! command -v kubectl >/dev/null; then
	problem="kubectl is not installed"
elif [ ! -r "$kubeconfig" ]; then
	problem="$kubeconfig is missing or unreadable"
fi
ready='{.status.conditions[?(@.type=="Ready")].status}'
{
	about_host 2>/dev/null | section about
	tools | section tools
	disks | section disks
	member
	printf '%s\n' "$answer" | section etcd
	owner='{.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}'
	images='{.spec.template.spec.containers[*].image}{.spec.containers[*].image}'
	query statefulsets,deployments,pods,persistentvolumeclaims "{range .items[*]}{.kind}|{.metadata.name}|{.spec.replicas}|$owner|\
{.status.phase}{.metadata.deletionTimestamp}|$ready|$images|{.metadata.annotations.holdfast-run}{\"\\n\"}{end}"
	printf '%s\n' "$answer" | section objects
	hosts='{.spec.nodeAffinity.required.nodeSelectorTerms[*].matchExpressions[?(@.key=="kubernetes.io/hostname")].values[*]}'
	query persistentvolumes,nodes "{range .items[*]}{.kind}|{.metadata.labels.kubernetes\\.io/hostname}|$ready|\
{.spec.claimRef.namespace}/{.spec.claimRef.name}|$hosts{\"\\n\"}{end}"
	printf '%s\n' "$answer" | grep -e '^Node|' -e "|$pod_namespace/data-kube-etcd-" | section places
	printf '%s\n' "$problem" | tail -n 1 | section problem
} | pack holdfast-pods-survey-1
