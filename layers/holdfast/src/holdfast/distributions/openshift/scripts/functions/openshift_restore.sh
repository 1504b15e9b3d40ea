# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the calling script
# Shared functions that stop static pods, run the vendor's scripts and switch the quorum guard. Load after openshift.sh.

# Static pods. $components lists them; each has a manifest named COMPONENT-pod.yaml.

containers_of() { # COMPONENT: print the containers that the vendor's scripts wait for
	case $1 in
	etcd) echo etcd etcdctl etcd-metrics etcd-readyz etcd-rev etcd-backup-server ;;
	*) echo "$1" ;;
	esac
}

running_containers_of() { # COMPONENT: print the names of its running containers; fails if crictl fails
	for name in $(containers_of "$1"); do
		ids=$(crictl ps --label "io.kubernetes.container.name=$name" -q 2>/dev/null) || return 1
		[ -z "$ids" ] || echo "$name"
	done
	# kubelet may restart a container as long as the pod exists.
	if [ "$1" = etcd ] && [ -n "$node_name" ]; then
		ids=$(crictl pods -q --state ready --namespace openshift-etcd --name "^etcd-$node_name\$" 2>/dev/null) || return 1
		[ -z "$ids" ] || echo "the pod etcd-$node_name"
	fi
}

all_stopped() {
	for each in $components; do
		left=$(running_containers_of "$each") && [ -z "$left" ] || return 1
	done
}

running_containers() {
	for each in $components; do running_containers_of "$each" || echo "crictl is not responding"; done | tr '\n' ',' | sed 's/,$//; s/,/, /g'
}

not_running() { # print the components whose main container is not running
	for each in $components; do
		ids=$(crictl ps --label "io.kubernetes.container.name=$each" -q 2>/dev/null) && [ -n "$ids" ] || printf '%s ' "$each"
	done
}

all_run() {
	[ -z "$(not_running)" ]
}

# Data.

names_in() { # DIRECTORY: print its entries, sorted, including hidden ones
	(cd "$1" 2>/dev/null && find . ! -name . -prune | cut -c 3- | sort)
}

list_strays() {
	names_in "$data_dir" | grep -vxE 'member|revision\.json|etcd_perf.*'
	(cd "$data_dir" 2>/dev/null && find . ! -name . -prune -type d -name 'etcd_perf*' | cut -c 3-) # directories are strays
}

# Print unexpected entries in the data directory. Releases 4.18 to 4.22 fail on them after stopping etcd; later ones
# move them to extra-data-dir-contents. A temporary copy of revision.json appears briefly every ten seconds.
stray_files() {
	! grep -qs backup_remaining_etcd_data_dir_contents "$resources/etcd-certs/configmaps/etcd-scripts/etcd-common-tools" || return 0
	strays=$(list_strays)
	case $strays in *revision.json.*) sleep 1 && strays=$(list_strays) ;; esac
	[ -z "$strays" ] || printf '%s\n' "$strays"
}

old_data() { # set $old, the folder for the old data; it is on the same file system, to avoid a copy
	old=$keep/etcd
	if [ -d "$data_dir" ] && apart "$data_dir"; then old=$data_dir/.holdfast-old-${keep##*/}; fi
}

save_earlier() { # move aside what the vendor's script saved in an earlier run; sets kept
	kept=""
	[ -e "$backup_dir/member" ] || [ -e "$backup_dir/extra-data-dir-contents" ] || return 0
	need_keep
	number=1
	while [ -e "$keep/etcd-backup.$number" ]; do number=$((number + 1)); done
	kept=$keep/etcd-backup.$number
	move "$backup_dir" "$kept"
}

# The pair to restore: the snapshot and its archive, which are in $stage under the vendor's file names.

make_stage() {
	output=$(mkdir -p "$stage" "$stage.part" 2>&1 && chmod 700 "$stage" "$stage.part" 2>&1) ||
		stopped_by restore_tool_failed "creating $stage" "$output"
}

need_one_pair() { # the vendor's script picks the last snapshot and the last archive independently, by name
	there=$(names_in "$stage" | tr '\n' ' ')
	[ "$there" = "$snapshot $bundle " ] || give_up openshift_pair_ambiguous "expected exactly one snapshot and one archive in $stage, found: $there"
}

need_whole_archive() { # sets files to the number of files in the archive
	listed=$(output_of tar -tzf "$stage/$bundle") ||
		give_up restore_bundle_differs "$stage/$bundle cannot be read: $(printf '%s\n' "$listed" | tail -n 1)"
	for each in etcd kube-apiserver kube-controller-manager kube-scheduler; do
		printf '%s\n' "$listed" | grep -qE "(^|/)$each-pod-[0-9]+/" ||
			give_up restore_bundle_differs "$stage/$bundle has no resources for $each"
	done
	[ "$(printf '%s\n' "$listed" | grep -c -- '-pod\.yaml$')" -ge 4 ] ||
		give_up restore_bundle_differs "$stage/$bundle does not have all four pod manifests"
	files=$(printf '%s\n' "$listed" | grep -c '[^/]$')
}

# The vendor's scripts.

refuse_pacemaker() { # fail if Pacemaker runs etcd: the vendor's scripts would leave it disabled on both nodes
	! is_pacemaker_managed || give_up topology_unsupported "Pacemaker runs etcd on this host, as in a two-node cluster with fencing"
}

take_cluster_proxy() { # export the cluster's proxy for image pulls; falls back to the node's $proxy_file
	# Query only once: without a quorum, every query runs into its timeout.
	proxies=$(ask_oc get proxy cluster --ignore-not-found \
		-o 'jsonpath={.status.httpProxy}{"\n"}{.status.httpsProxy}{"\n"}{.status.noProxy}{"\n"}' 2>/dev/null </dev/null)
	for name in HTTP_PROXY HTTPS_PROXY NO_PROXY; do
		output=$(printf '%s\n' "$proxies" | head -n 1) proxies=$(printf '%s\n' "$proxies" | tail -n +2)
		[ -n "$output" ] || [ ! -r "$proxy_file" ] || output=$(sed -n -e 's/^export //' -e "s/^$name=//p" "$proxy_file" | tail -n 1)
		[ -z "$output" ] || export "$name=$output"
	done
}

limited() { # SECONDS COMMAND...: run with a timeout, in our process group so it dies with the step
	if timeout --foreground 1 sh -c : 2>/dev/null; then set -- --foreground -k 10 "$@"; else set -- -k 10 "$@"; fi
	timeout "$@"
}

run_vendor() { # SCRIPT ARGUMENTS...: run for at most limit_s seconds, showing and logging its output
	script=$1 log=$keep/$1.log
	shift
	[ -x "$vendor_bin/$script" ] || give_up openshift_script_missing "$vendor_bin/$script does not exist"
	refuse_pacemaker
	(: >"$log" && umask 022 && run_with_progress "$log" limited "$limit_s" "$vendor_bin/$script" "$@") # as in a manual run
	ended=$?
	case $ended in
	0) return ;;
	124 | 137 | 143)
		components="etcd kube-apiserver kube-controller-manager kube-scheduler"
		give_up openshift_script_hangs "$script timed out after $limit_s s; it may be waiting for: $(running_containers); last output: $(tail -n 2 "$log" | tr '\n' ' ')"
		;;
	esac
	! etcdctl_extraction_failed "$log" || give_up openshift_no_etcdctl "$script: $output"
	! grep -q 'is not empty, please review' "$log" ||
		give_up openshift_data_stray "$script: $(grep 'is not empty, please review' "$log" | tail -n 1)"
	stopped_by openshift_script_failed "$script exited with code $ended" "$(tail -n 3 "$log")"
}

# The etcd operator's quorum guard.

OVERRIDE=useUnsupportedUnsafeNonHANonProductionUnstableEtcd

guard_state() { # sets guard to on or off
	oc_get etcd cluster -o "jsonpath={.spec.unsupportedConfigOverrides.$OVERRIDE}" || return 1
	case $output in true) guard=off ;; *) guard=on ;; esac
}

patch_etcd() { # MERGE-PATCH
	output=$(ask_oc patch etcd/cluster --type=merge -p "$1" 2>&1 </dev/null)
}

set_guard() { # on | off: set the guard. Keeps other overrides; if none remain, removes the field as the vendor does
	guard_state || return 1
	if [ "$guard" != "$1" ]; then
		case $1 in
		off) patch_etcd "{\"spec\":{\"unsupportedConfigOverrides\":{\"$OVERRIDE\":true}}}" || return 1 ;;
		on) patch_etcd "{\"spec\":{\"unsupportedConfigOverrides\":{\"$OVERRIDE\":null}}}" || return 1 ;;
		esac
		guard_state && [ "$guard" = "$1" ] || return 1
	fi
	[ "$1" = on ] || return 0
	oc_get etcd cluster -o 'jsonpath={.spec.unsupportedConfigOverrides}' || return 1
	case $output in '{}' | 'map[]') patch_etcd '{"spec":{"unsupportedConfigOverrides":null}}' ;; esac
}
