# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Run the vendor's cluster-backup.sh, check both files, and upload the snapshot in compressed parts to presigned URLs.
# The archive of static resources may contain encryption keys, so it stays in ./kept for a separate step,
# openshift_bundle.sh. Needs common.sh, containers.sh, openshift.sh and sending.sh.
#
# Variables: those of sending.sh, how (openshift), pod_namespace, vendor_s (the timeout for the vendor's script), force
# (1 passes --force if supported), keep_at (a folder in which to leave the archive on this host; default ./kept),
# adopted (a snapshot that is on the host already, with its archive beside it). All other files are in ./work and ./kept.
#
# The vendor's script has no timeout, and leaves files behind when one of its own checks fails. So it writes to ./work,
# which is always removed.
: "${cluster_backup:=/usr/local/bin/cluster-backup.sh}" "${force:=}" "${keep_at:=}" "${adopted:=}"
SAVED="snapshot db and kube resources are successfully saved to"
DIRTY=__POSSIBLY_DIRTY__
pair=$PWD/work/pair vendor="" dirty="" outdated="" kept=${keep_at:-$PWD/kept}

clean() {
	trap '' TERM INT HUP
	[ -z "$vendor" ] || kill_vendor
	# shellcheck disable=SC2086 # split into words on purpose
	[ -z "$jobs" ] || kill $jobs 2>/dev/null
	[ ! -f leftovers ] || rm -rf -- "$kept"
	remove_work
}

vendor_pids() { # print the pids of the vendor's script and its children, identified by their environment
	# shellcheck disable=SC2013 # paths in /proc have no spaces
	for each in $(grep -lzxF -- "HOLDFAST_STEP=$PWD" /proc/[0-9]*/environ 2>/dev/null); do
		each=${each#/proc/}
		echo "${each%/*}"
	done
}

kill_vendor() { # let the script's trap clean up, then kill the rest
	kill "$vendor" 2>/dev/null # vendor_pids misses it before its exec
	tries=0
	# shellcheck disable=SC2046 # split into words on purpose
	while [ -n "$(vendor_pids)" ] && [ $tries -lt 5 ]; do
		kill $(vendor_pids) 2>/dev/null
		sleep 1
		tries=$((tries + 1))
	done
	# shellcheck disable=SC2046
	[ -z "$(vendor_pids)" ] || kill -KILL $(vendor_pids) 2>/dev/null
	vendor=""
}

enough_space() { # for the vendor's two files, and a compressed copy of the snapshot
	wanted=$((expected_bytes * 2)) here=$(free_bytes .)
	[ "$here" -ge $wanted ] ||
		give_up node_disk_short "$PWD has $here bytes free; a snapshot of $expected_bytes bytes needs $wanted"
}

fetch_proxy() { # get the proxy for pulling etcd's image; it is read at run time, so that no plan contains its password
	: >work/proxy
	# Read .status rather than .spec: its noProxy also lists the hosts that always bypass the proxy.
	ask_oc get proxy cluster -o jsonpath='{.status.httpProxy}{"\n"}{.status.httpsProxy}{"\n"}{.status.noProxy}{"\n"}' \
		>work/proxy 2>work/tool </dev/null ||
		warn "cannot get the cluster's proxy: $(error_line work/tool)"
}

set_proxy() { # NAME LINE: export for the vendor's script only; uploads use the node's own settings
	value=$(sed -n "$2p" work/proxy)
	[ -z "$value" ] || export "$1=$value"
}

exec_vendor() { # ARGUMENTS: replace the subshell with the script, using the umask of a manual run
	umask 022
	set_proxy HTTP_PROXY 1
	set_proxy HTTPS_PROXY 2
	set_proxy NO_PROXY 3
	export "HOLDFAST_STEP=$PWD"
	exec "$cluster_backup" "$@"
}

run_vendor() { # writes the output to work/vendor
	[ -x "$cluster_backup" ] || give_up openshift_script_missing "$cluster_backup is not on the host"
	set -- "$pair"
	if [ "$force" = 1 ]; then
		# Releases before 4.6 do not check the operators, and have no --force.
		if grep -q -e --force "$cluster_backup"; then set -- --force "$@"; fi
	fi
	run_with_progress work/vendor exec_vendor "$@" </dev/null &
	vendor=$! waited=0
	while kill -0 $vendor 2>/dev/null; do
		if [ $waited -ge "$vendor_s" ]; then
			output=$(tail -n 1 work/vendor)
			kill_vendor
			cat work/vendor
			give_up openshift_backup_timeout "cluster-backup.sh timed out after $vendor_s s; last output: $output"
		fi
		sleep 1
		waited=$((waited + 1))
	done
	wait $vendor
	status=$?
	vendor=""
	cat work/vendor
	[ $status -eq 0 ] || vendor_failed $status
	grep -qF -- "$SAVED $pair" work/vendor ||
		give_up openshift_backup_unfinished "cluster-backup.sh exited with 0 but did not report success: $(tail -n 1 work/vendor)"
}

vendor_failed() { # STATUS
	grep -qiE 'no space left|disk quota' work/vendor || ! etcdctl_extraction_failed work/vendor ||
		give_up openshift_no_etcdctl "cluster-backup.sh: $output"
	while IFS='|' read -r code words; do
		line=$(grep -F -- "$words" work/vendor | tail -n 1)
		[ -z "$line" ] || give_up "$code" "cluster-backup.sh: $line"
	done <<-END
		openshift_progressing|operator is progressing
		openshift_operators_unknown|Could not find the status of the
		openshift_not_control_plane|error finding manifests for the
		openshift_not_control_plane|error finding static-pod-resource
		openshift_no_etcd_pod|required dependencies not found
		openshift_snapshot_corrupt|Backup integrity verification failed
		node_not_root|This script must be run as root
	END
	failed "$1" work/vendor openshift_backup_failed cluster-backup.sh
}

link_pair() { # link or copy the adopted files, as the operator may delete them at any time
	stamp=${adopted##*/snapshot_}
	mkdir "$pair"
	for each in "$adopted" "${adopted%/*}/static_kuberesources_${stamp%.db}.tar.gz"; do
		[ -s "$each" ] || give_up own_snapshot_gone "$each is missing or empty"
		{ ln -- "$each" "$pair" || cp -- "$each" "$pair"; } 2>work/tool || failed $? work/tool node_disk_full "copying $each"
	done
}

images() { # print the images in the manifest on standard input
	grep -oE '"?image"?: *"?[^", ]+' | sed 's/^[^:]*: *"\{0,1\}//' | sort -u
}

is_current() { # whether the archive is of this release: each has its own images for the API server's pod
	name=$(grep -m1 -E '/kube-apiserver-pod-[0-9]+/kube-apiserver-pod\.yaml$' work/names)
	archived=$(tar -xzOf "$pair/$archive" -- "$name" 2>/dev/null | images)
	[ -n "$archived" ] && [ "$archived" = "$(images 2>/dev/null <"$manifests/kube-apiserver-pod.yaml")" ]
}

find_pair() { # sets stamp, database, archive and dirty
	# shellcheck disable=SC2012 # only the vendor's file names are accepted
	names=$(ls -A "$pair" 2>/dev/null | tr '\n' ' ')
	stamp=$(printf '%s' "$names" | tr ' ' '\n' | sed -n 's/^snapshot_\(.*\)\.db$/\1/p')
	case $stamp in *"$DIRTY") dirty=1 ;; esac
	case ${stamp%"$DIRTY"} in
	[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]_[0-9][0-9][0-9][0-9][0-9][0-9]) ;;
	*) stamp=none ;;
	esac
	database=snapshot_$stamp.db archive=static_kuberesources_$stamp.tar.gz
	if [ "$names" != "$database $archive " ] || [ ! -f "$pair/$database" ] || [ ! -f "$pair/$archive" ]; then
		give_up openshift_no_pair "expected one snapshot and one archive with the same timestamp, found: ${names:-nothing}"
	fi
	[ -s "$pair/$database" ] || give_up node_snapshot_empty "cluster-backup.sh exited with 0, but $database is empty"
}

check_archive() { # FILE: fail unless it has the pods of all four components
	tar -tzf "$1" >work/names 2>work/tool ||
		failed $? work/tool openshift_archive_damaged "reading ${1##*/}"
	lacking=""
	for component in etcd kube-apiserver kube-controller-manager kube-scheduler; do
		grep -q "^\(\./\)\{0,1\}static-pod-resources/$component-pod-[0-9][0-9]*/" work/names ||
			lacking="$lacking $component"
	done
	pods=$(grep -c -e '-pod\.yaml$' work/names)
	if [ -n "$lacking" ] || [ "$pods" -lt 4 ]; then
		give_up openshift_archive_incomplete \
			"${1##*/} has $pods static pod manifests${lacking:+ and lacks$lacking}; expected one for each of the four components"
	fi
}

keep_archive() {
	rm -rf -- "$kept" # from an earlier attempt
	{ mkdir -p -- "$kept" && mv -- "$pair/$archive" "$kept/" && printf '%s\n' "$sha256" >"$kept/database"; } 2>work/tool ||
		failed $? work/tool node_disk_full "keeping the archive"
	[ -z "$keep_at" ] || warn "the static resources of this backup stay on the host: $keep_at/$archive"
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
printf '%s\n' "$kept" >leftovers || give_up node_disk_full "cannot write to $PWD"
need curl sha256sum awk sed od df dd tail head mkfifo mv tar gzip grep ln cp sort
prepare_work_dir
enough_space
fetch_plan
if [ -n "$adopted" ]; then
	link_pair
else
	choose_container
	check_member
	fetch_proxy
	run_vendor
fi
find_pair
check_archive "$pair/$archive"
[ -z "$adopted" ] || is_current || outdated=1
mv -- "$pair/$database" work/snapshot.db
send_snapshot
keep_archive
rm -f leftovers
report_snapshot "${member_id:+$(printf %x "$member_id")}" "${dirty:+,\"possibly_dirty\":true}${outdated:+,\"rolled_out\":true}"
