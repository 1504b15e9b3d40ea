# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Run etcdctl where the etcd member runs: in its container or on the host. crictl may be missing, because kubeadm
# 1.32 no longer requires it.
#
# Optional variables, besides those that each function lists: pod_namespace, and `clients` (the container runtime CLIs
# to try; set it to kubectl for an etcd pod in another cluster).
pod_namespace=${pod_namespace:-kube-system}
true # library: processes

kube() { # ARGUMENTS; uses kubeconfig and pod_namespace. Bypasses the proxy, which is only for the object store
	(
		unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
		exec kubectl --kubeconfig "$kubeconfig" --namespace "$pod_namespace" "$@"
	)
}

running_in() { # RUNTIME NAME: print the ids of running containers in pod_namespace; fails if the query fails
	case $1 in
	crictl) crictl ps --name "^$2\$" --label "io.kubernetes.pod.namespace=$pod_namespace" -q ;;
	ctr) # ctr lists exited containers too, so filter by running tasks
		list_tasks || return 1
		[ -n "$running" ] || return 0
		of_name=$(ctr -n k8s.io containers list -q \
			"labels.\"io.kubernetes.container.name\"==$2,labels.\"io.kubernetes.pod.namespace\"==$pod_namespace") || return 1
		only_running "$of_name"
		;;
	docker) # cri-dockerd uses its own container names, and puts the Kubernetes names in labels
		docker ps -q --filter "name=^/?$2\$" &&
			docker ps -q --filter "label=io.kubernetes.container.name=$2" --filter "label=io.kubernetes.pod.namespace=$pod_namespace"
		;;
	kubectl) # NAME is a pod name
		kube get pods --field-selector "metadata.name=$2,status.phase=Running" -o 'jsonpath={.items[*].metadata.name}'
		;;
	esac
}

list_tasks() { # set $running to the ids of ctr's running tasks
	tasks=$(ctr -n k8s.io tasks list) || return
	running=""
	# shellcheck disable=SC2086 # rows of three words: id, pid and status
	set -- $tasks
	while [ $# -ge 3 ]; do
		[ "$3" != RUNNING ] || running="$running $1"
		shift 3
	done
}

only_running() { # IDS: print those that list_tasks has found
	for each_id in $1; do
		case "$running " in *" $each_id "*) echo "$each_id" ;; esac
	done
}

etcd_process_in() { # ID: print /proc/PID of the etcd in that container
	find_processes etcd
	for listed in $found_processes; do
		while read -r group; do
			case $group in *"$1"*) echo "$listed" && return ;; esac
		done <"$listed/cgroup"
	done 2>/dev/null
}

serving_container() { # ID...: print the one whose etcd serves $endpoint. An etcd for events may have the same name
	[ $# -lt 2 ] || for each_id in "$@"; do
		! grep -qsF -e "${endpoint:-}" "$(etcd_process_in "$each_id")/cmdline" || { echo "$each_id" && return; }
	done
	echo "${1:-}"
}

# OpenShift's pod has a separate etcdctl container, even if Pacemaker runs etcd outside the pod. Its restore pods have
# only the etcd container.
first_running_container() { # RUNTIME NAME: print the id of the best running container that may have etcdctl
	case ${how:-} in openshift) candidates="etcdctl $2" ;; *) candidates=$2 ;; esac
	for candidate_name in $candidates; do
		ids=$(running_in "$1" "$candidate_name")
		# shellcheck disable=SC2086 # split into ids on purpose
		[ -z "$ids" ] || { serving_container $ids && return; }
	done
}

# NAME: find a container that can run etcdctl, and set $runtime and $container. Returns 1 if no runtime client is on
# the PATH, 2 if none lists the container, and 3 if exec fails. The clients' errors go to stderr.
find_container() {
	runtime="" container="" entered="" why="" found=1
	for tool in ${clients:-crictl ctr docker}; do
		command -v "$tool" >/dev/null || continue
		[ $found -gt 1 ] || found=2
		runtime=$tool container=$(first_running_container "$tool" "$1")
		[ -n "$container" ] || continue
		found=3
		! can_enter || return 0
		output=$(inside etcdctl version 2>&1 </dev/null) && return 0
		why="$tool: $(printf '%s\n' "$output" | tail -n 1)"
	done
	[ -z "$why" ] || printf '%s\n' "$why" >&2
	return $found
}

# A runtime's exec starts about thirty processes and threads. So a static pod's etcdctl is started directly, with the files
# and the network of its etcd, whose container the runtime has named. Other containers need their own environment.
can_enter() { # set $entered to etcd's pid, if etcdctl runs that way
	case ${how:-}:$runtime in container:crictl | container:ctr) command -v nsenter >/dev/null || return ;; *) return 1 ;; esac
	entered=$(etcd_process_in "$container")
	entered=${entered#/proc/}
	[ -n "$entered" ] && inside etcdctl version >/dev/null 2>&1 </dev/null && return
	entered=""
	return 1
}

inside() { # PROGRAM...: run it in $container
	if [ -n "${entered:-}" ]; then
		env -i "PATH=$PATH" GOMAXPROCS=2 nsenter --target "$entered" --mount --net --root --wd "$@"
		return
	fi
	case $runtime in
	ctr) ctr -n k8s.io tasks exec --exec-id "holdfast-$(cat /proc/sys/kernel/random/uuid)" "$container" "$@" ;;
	kubectl) kube exec "$container" --container "$pod_container" -- "$@" ;;
	*) "$runtime" exec "$container" "$@" ;;
	esac
}

in_container() { # whether etcd runs in a container, according to $how
	case $how in container | openshift) ;; *) return 1 ;; esac
}

run_etcdctl() { # ARGUMENTS; uses $how, $endpoint, $ca, $cert and $key_file
	if [ "$how" = openshift ]; then
		# The pod's environment sets the certificates and all endpoints. etcdctl rejects a flag that duplicates a
		# variable, so select the member through the variable.
		inside env "ETCDCTL_ENDPOINTS=$endpoint" etcdctl "$@"
		return
	fi
	if [ "$how" = container ] && [ "$runtime" = docker ]; then
		# RKE1 sets these variables in etcd's container, and etcdctl rejects flags that duplicate them. So override the
		# variables.
		docker exec -e ETCDCTL_API=3 -e "ETCDCTL_ENDPOINTS=$endpoint" -e "ETCDCTL_CACERT=$ca" -e "ETCDCTL_CERT=$cert" \
			-e "ETCDCTL_KEY=$key_file" "$container" etcdctl "$@"
		return
	fi
	[ -z "$ca" ] || set -- --cacert "$ca" "$@"
	[ -z "$cert" ] || set -- --cert "$cert" --key "$key_file" "$@"
	set -- --endpoints "$endpoint" "$@"
	if [ "$how" = container ]; then
		inside etcdctl "$@"
	else
		# etcdctl rejects variables that duplicate flags, and an inherited output format would break parsing.
		unset ETCDCTL_ENDPOINTS ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_COMMAND_TIMEOUT ETCDCTL_WRITE_OUT
		ETCDCTL_API=3 etcdctl "$@"
	fi
}
