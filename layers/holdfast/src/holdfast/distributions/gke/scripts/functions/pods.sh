# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the calling script
# Shared functions for restoring a control plane that runs as pods in the admin cluster. Each etcd member is a
# StatefulSet pod with a volume. Load after containers.sh, which defines `kube`, and restore.sh.
#
# Variables: workloads (space-separated "KIND/NAME=REPLICAS"), initial_cluster (all members with their URLs), pod (the
# utility pod's manifest, with the placeholder MEMBER), volume (its mount path), aside (the run's folder in the volume).

member_names() {
	printf '%s\n' "$initial_cluster" | tr ',' '\n' | sed 's/=.*//'
}

# Workloads, and their pods.

workload_names() { # print the names as JSON strings
	printf '"%s"' "$workloads" | sed -e 's/=[0-9]*//g' -e 's/ /","/g'
}

find_pods() { # set pods to "WORKLOAD POD PHASE READY" lines, including terminating pods
	template='{range .items[*]}{.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name} {.metadata.name} '
	template=$template'{.status.phase} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}'
	output=$(output_of kube get pods -o "jsonpath=$template") || return 1
	pods=$(printf '%s\n' "$output" | awk -v workloads="$workloads" '
		BEGIN { count = split(workloads, each, " "); for (i = 1; i <= count; i++) { sub(/=.*/, "", each[i]); known[each[i]] } }
		{ owner = $1; sub(/^StatefulSet/, "statefulset", owner) }
		sub(/^ReplicaSet/, "deployment", owner) { sub(/-[a-z0-9]*$/, "", owner) }
		owner in known { print owner, $2, $3, $4 }')
}

no_pod_is_left() {
	find_pods || return 1
	output="remaining pods: $(printf '%s\n' "$pods" | awk '{ printf "%s ", $2 }')"
	[ -z "$pods" ]
}

scale() { # WORKLOAD REPLICAS
	output=$(kube scale "$1" --replicas "$2" 2>&1) || stopped_by admin_cluster_refuses "scaling $1 to $2" "$output"
}

scale_back() {
	for each in $workloads; do scale "${each%=*}" "${each#*=}"; done
}

missing_pods() { # FIELD WORD: print the workloads that have too few pods with WORD in column FIELD of $pods
	find_pods || return 1
	for each in $workloads; do
		there=$(printf '%s\n' "$pods" | awk -v workload="${each%=*}" -v field="$1" -v word="$2" '
			$1 == workload && $field == word { count++ } END { print count + 0 }')
		[ "$there" -ge "${each#*=}" ] || printf '%s ' "${each%=*}"
	done
}

all_pods_match() { # FIELD WORD: whether missing_pods prints nothing
	lacking=$(missing_pods "$1" "$2") || { output=$lacking && return 1; }
	output="workloads with too few pods: $lacking"
	[ -z "$lacking" ]
}

# Member volumes, accessed through utility pods. While a volume is mounted, no pod on another node can use it.

volume_is_open() { # MEMBER: whether its utility pod is running; creates the pod if necessary
	template='{.status.phase}{.metadata.deletionTimestamp} {.status.conditions[*].message}'
	template=$template' {.status.containerStatuses[*].state.waiting.reason}'
	output=$(output_of kube get pod "holdfast-$1" --ignore-not-found -o "jsonpath=$template") || return 1
	case $output in
	"Running "*) return 0 ;; # does not match a terminating pod, whose phase is followed by its deletion timestamp
	"Failed "* | "Succeeded "*) output=$(kube delete pod "holdfast-$1" 2>&1) ;;
	"") output=$(printf '%s\n' "$pod" | sed "s/MEMBER/$1/g" | kube create -f - 2>&1) ;;
	esac
	return 1
}

is_settled() { # MEMBER: whether its volume is open, or its pod has failed permanently
	volume_is_open "$1" || case $output in
	*ImagePullBackOff* | *InvalidImageName* | *ErrImageNeverPull* | *CreateContainer*Error* | *RunContainerError*) ;;
	*) return 1 ;;
	esac
}

open_volumes() { # in parallel, because each volume may have to detach from another node first
	late=""
	for member in $(member_names); do volume_is_open "$member" || late="$late $member"; done
	for member in $late; do
		wait_for is_settled "$member"
		volume_is_open "$member" || stopped_by volume_not_opened "the pod holdfast-$member is not running" "$output"
	done
}

close_volumes() { # no need to wait: Kubernetes attaches a volume to one node at a time
	# shellcheck disable=SC2046 # split into words on purpose
	output=$(kube delete pod --ignore-not-found --wait=false $(member_names | sed 's/^/holdfast-/') 2>&1) ||
		stopped_by volume_not_closed "cannot delete the utility pods" "$output"
}

# A snippet that runs in a pod. It sets $tool ("none" if the image has no restore tool) and $options (its help text).
# shellcheck disable=SC2016 # the pods' shells expand it
find_restorer='
	for tool in etcdutl etcdctl none; do
		options=$(ETCDCTL_API=3 $tool snapshot restore --help 2>&1)
		case $options in *initial-cluster-token*) break ;; esac
	done'

in_volume() { # MEMBER PROGRAM ARGUMENTS...: run a shell program with the run's folder as $0, passing on stdin
	member_pod=holdfast-$1 program=$2
	shift 2
	kube exec -i "$member_pod" -- sh -c "$program" "$aside" "$@"
}
