#!/bin/sh
# gkectl on an admin workstation: version, list, diagnose cluster, and backup and restore of "admin" and "cluster", for
# advanced clusters. __init__.py lists the sources. /run/gkectl.version overrides the version below.
#
# A restore records its arguments in /run/gkectl.restored, after which a failed cluster is healthy.
# /run/gkectl.fault may hold:
#   unhealthy           one check fails, and the control plane works
#   lost                the control plane has failed, but its machines are running
#   off                 it has failed, and one of its machines is off: a restore cannot work
#   undecided           diagnose stops before its checks, and the cluster works
#   upgrading, failed   the state in gkectl's lists
#   silent              a backup succeeds but writes no file
#   two                 a backup contains two databases
#   file                a backup contains the member's own database file, which has no hash
#   memory              a backup is killed unless it may use the disk
fault=$(cat /run/gkectl.fault 2>/dev/null)
version=$(cat /run/gkectl.version 2>/dev/null)
: "${version:=1.35.200-gke.9}"
fixture_dir=/etc/holdfast-test

fatal() {
	printf 'Exit with error:\n%s\n' "$1" >&2
	exit 1
}

version_at_least() { # MINOR PATCH: whether this gkectl is 1.MINOR.PATCH or later
	rest=${version#1.}
	minor=${rest%%.*} patch=${rest#*.}
	patch=${patch%%-*}
	[ "$minor" -gt "$1" ] || { [ "$minor" -eq "$1" ] && [ "$patch" -ge "$2" ]; }
}

control_plane_works() {
	case $fault in lost | off) [ -e /run/gkectl.restored ] ;; esac
}

verb=$1 what=$2 file="" kubeconfig="" cluster="" use_disk="" command_line="$*"
[ "$verb" != version ] || { echo "gkectl $version (git-0f2c7c16)" && exit; }
case $verb in backup | restore) version_at_least 32 0 || fatal "unknown command \"$verb\" for \"gkectl\"" ;; esac
shift 2
while [ $# -gt 0 ]; do
	case $verb$1 in
	backup--use-disk) use_disk=1 && shift && continue ;;
	backup--keep-all-backups) version_at_least 32 100 && shift && continue ;;
	esac
	case $1 in
	--backup-file) file=$2 ;;
	--kubeconfig | --config) kubeconfig=$2 ;;
	--cluster-name) cluster=$2 ;;
	*) fatal "unknown flag: $1" ;;
	esac
	shift 2
done
[ -r "$kubeconfig" ] || fatal "failed to read kubeconfig $kubeconfig"
echo "logs of $verb" >gkectl.log # in the working directory

save() { # FILE
	/opt/etcd/etcdctl --endpoints "$(cat $fixture_dir/endpoint)" --cacert $fixture_dir/ca.crt \
		--cert $fixture_dir/client.crt --key $fixture_dir/client.key \
		snapshot save "$1" >/dev/null 2>&1 || fatal "failed to take a snapshot of etcd"
}

case $verb-$what in
list-admin | list-clusters) # gkectl's own columns
	state=RUNNING
	case $fault in upgrading) state=UPGRADING ;; failed) state=ERROR ;; esac
	if [ "$what" = admin ]; then
		printf 'NAME STATE AGE VERSION\ngke-admin-test %s 9h %s\n' $state "$version"
	else
		printf 'NAMESPACE  NAME    READY  STATE    AGE  VERSION\nother-mgmt other True RUNNING 9h %s\n' "$version"
		printf 'prod-1-gke-onprem-mgmt prod-1 True %s 9h %s\n' $state "$version"
	fi
	;;
diagnose-cluster)
	echo "Preparing for the diagnose tool..."
	[ "$fault" != undecided ] || fatal "failed to get the vCenter credentials"
	printf 'Diagnosing the cluster......DONE\n\n- Validation Category: Cluster Healthiness\n'
	if [ "$fault" = unhealthy ] || ! control_plane_works; then
		printf 'Checking machine objects...FAILURE\n    Reason: 1 machine error(s).\n'
		fatal "Cluster is unhealthy!"
	fi
	printf 'Checking machine objects...SUCCESS\nAll validation results were SUCCESS.\nCluster is healthy!\n'
	;;
backup-admin | backup-cluster)
	[ "$fault" != silent ] || exit 0
	[ "$fault$use_disk" != memory ] || kill -9 $$
	work=$(mktemp -d) && mkdir -p "$work/b/etcd" "$work/b/pki" "$work/b/keys"
	cp $fixture_dir/ca.crt "$work/b/pki/ca.crt"
	echo "a private key" >"$work/b/keys/ssh_key"
	head -c 40000 /dev/zero >"$work/b/config.bin"
	save "$work/b/etcd/data"
	[ "$fault" != two ] || cp "$work/b/etcd/data" "$work/b/etcd/other"
	[ "$fault" != file ] || truncate -s -32 "$work/b/etcd/data"
	tar -czf "$file" -C "$work" b
	rm -rf "$work"
	echo "$command_line" >/run/gkectl.saved
	echo "Successfully backed up ${cluster:-admin cluster} to $file"
	;;
restore-admin | restore-cluster)
	gzip -t "$file" 2>/dev/null || fatal "$file is not a backup"
	[ "$fault" != off ] || fatal "failed to reset node 10.0.0.12: dial tcp 10.0.0.12:22: connect: no route to host"
	mkdir -p gkectl-workspace && echo "kind: Config" >"gkectl-workspace/${cluster:-admin}-kubeconfig"
	echo "$command_line $(sha256sum <"$file" | cut -d ' ' -f 1)" >>/run/gkectl.restored
	;;
*) fatal "unknown command $verb $what" ;;
esac
