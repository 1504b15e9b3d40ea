#!/bin/sh
# A stand-in for four commands of crictl, which has no package in Debian 12, on the real containerd:
#   crictl pods --quiet --namespace NAMESPACE --name ^NAME$
#   crictl stopp ID...
#   crictl ps --name PATTERN -q
#   crictl exec ID COMMAND...
set -eu
list() { ctr -n k8s.io containers list --quiet "$1"; }

case $1 in
pods)
	[ "$2 $3 $5" = "--quiet --namespace --name" ] || { echo "crictl: unknown options: $*" >&2 && exit 1; }
	pod='labels."io.kubernetes.pod'
	list "labels.\"io.cri-containerd.kind\"==sandbox,$pod.namespace\"==$4,$pod.name\"~=\"$6\""
	;;
ps)
	[ "$2 $4" = "--name -q" ] || { echo "crictl: unknown options: $*" >&2 && exit 1; }
	for each in $(list "labels.\"io.kubernetes.container.name\"~=\"$3\""); do
		if ctr -n k8s.io tasks list | grep -q "^$each .*RUNNING"; then echo "$each"; fi
	done
	;;
exec)
	shift
	ctr -n k8s.io tasks exec --exec-id "crictl-$$" "$@"
	;;
stopp)
	shift
	[ $# -gt 0 ] || { echo "crictl: ID cannot be empty" >&2 && exit 1; }
	for sandbox; do
		uid=$(ctr -n k8s.io containers info "$sandbox" | sed -n 's/.*"io.kubernetes.pod.uid": "\([^"]*\)".*/\1/p')
		for each in $(list "labels.\"io.kubernetes.pod.uid\"==$uid"); do
			ctr -n k8s.io tasks kill --all --signal KILL "$each" 2>/dev/null || echo "$each had stopped" >&2
		done
	done
	;;
*) echo "crictl: unknown command $1" >&2 && exit 1 ;;
esac
