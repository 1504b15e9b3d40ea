# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the calling script
# Shared functions for OpenShift control-plane hosts. They use the host's own API server, with the same root-only
# kubeconfig as the vendor's scripts.
: "${resources:=/etc/kubernetes/static-pod-resources}" "${manifests:=/etc/kubernetes/manifests}"
: "${vendor_bin:=/usr/local/bin}" "${proxy_file:=/etc/mco/proxy.env}"
: "${corosync:=/etc/corosync/corosync.conf}"
oc_config=$resources/kube-apiserver-certs/secrets/node-kubeconfigs/localhost.kubeconfig
# With Cluster API installed, a bare `machine` means that API's kind.
MACHINE_KIND=machines.machine.openshift.io

ask_oc() { # ARGUMENTS
	oc --kubeconfig "$oc_config" --request-timeout=15s "$@"
}

# In two-node clusters with fencing, Pacemaker runs etcd. From 4.22 on, the vendor's scripts have the usual names but
# call pcs. In 4.20 and 4.21, these clusters have the ordinary scripts, which are unaware of Pacemaker.
is_pacemaker_managed() {
	[ -e "${root:-}$corosync" ] ||
		grep -qsE '(^|[^[:alnum:]_.-])pcs[[:space:]]' "${root:-}$vendor_bin/cluster-restore.sh" "${root:-}$vendor_bin/disable-etcd.sh"
}

oc_get() { # ARGUMENTS of oc get: set $output to the result without warnings, or to the error
	output=$(output_of ask_oc get "$@" </dev/null)
}

# The vendor's scripts copy etcdctl out of etcd's image, and keep going after a podman error until the copy fails. So
# the cause is in podman's first error, not in the last line.
etcdctl_extraction_failed() { # FILE: whether a script failed to extract etcdctl; sets output to the cause
	output=$(grep -E '^cp: .*/bin/etcd(ctl|utl)|Could neither pull etcdctl' "$1" | head -n 1)
	[ -n "$output" ] || return 1
	cause=$(grep -i '^error' "$1" | head -n 1)
	output="cannot extract etcdctl from etcd's image: ${cause:-$output}"
}

# Print the last lines of output as JSON strings. A step's report allows at most twelve (models/text.py).
last_lines() { # FILE, or - for standard input
	tail -c 4096 "$1" | tr '\15' '\12' | tr -c '\12\40-\176' ' ' | grep '[^ ]' | tail -n 12 | cut -c 1-300 |
		sed 's/["\\]/\\&/g' | awk '{ printf "%s\"%s\"", comma, $0; comma = "," }'
}

as_strings() { # WORDS: print them as JSON strings
	printf '%s\n' "$1" | tr -s ' ' '\n' | awk '$0 != "" { printf "%s\"%s\"", comma, $0; comma = "," }'
}

need_keep() { # create the folder for the run's markers and replaced files
	output=$(mkdir -p "$keep" 2>&1 && chmod 700 "$keep" 2>&1) || stopped_by restore_tool_failed "creating $keep" "$output"
}

# With the quorum guard off, etcd and the API restart host by host, so retry queries for up to limit_s seconds.
oc_get_with_retry() { # ARGUMENTS of oc get
	wait_for oc_get "$@" || stopped_by openshift_api_silent "oc get $1 $2 kept failing for $limit_s s" "$output"
}

oc_change() { # ARGUMENTS of a command that changes something; sets output
	output=$(ask_oc "$@" 2>&1 </dev/null)
}

# The polling interval for nodes, Machines and etcd pods. Each poll starts oc and queries the API.
every_s=${every_s:-3}
ready_status='.status.conditions[?(@.type=="Ready")].status'

node_is_ready() { # NAME
	oc_get node "$1" --ignore-not-found -o "jsonpath={.metadata.name} {$ready_status}" || return 1
	[ "$output" != "$1 True" ] || return 0
	output="Ready is '${output#* }'" && return 1
}

machine_runs() { # NAME: whether it is Running with a Ready node; sets node
	oc_get "$MACHINE_KIND" "$1" -n openshift-machine-api \
		-o 'jsonpath={.status.phase}/{.status.nodeRef.name}/{.status.errorMessage}' || return 1
	node=${output#*/} error=${output#*/*/}
	node=${node%%/*}
	output="the Machine $1 is '${output%%/*}', its node '$node' $error"
	case $output in *" is 'Running', its node '"?*) ;; *) return 1 ;; esac
	[ -n "$node" ] || return 1
	node_is_ready "$node" || { output="the node $node of the Machine $1: $output" && return 1; }
}

etcd_pods() { # print "NAME PHASE READY" for each pod
	output_of ask_oc get pods -n openshift-etcd -l k8s-app=etcd \
		-o "jsonpath={range .items[*]}{.metadata.name} {.status.phase} {$ready_status}{\"\\n\"}{end}" </dev/null
}
