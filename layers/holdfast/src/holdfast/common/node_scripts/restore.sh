# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the calling script
# Shared functions for restore/*.sh. Load after containers.sh and api.sh, and after common.sh or by_hand.sh.

uptime_s() { # a monotonic clock
	read -r up _ </proc/uptime
	echo "${up%%.*}"
}

wait_for() { # COMMAND...: retry at intervals of every_s seconds (default 1) until it succeeds; fail after limit_s
	until_s=$(($(uptime_s) + limit_s)) output_before=${output:-}
	until "$@"; do
		[ "$(uptime_s)" -lt $until_s ] || return 1
		# Report the command's latest $output as the step's progress.
		if [ "${output:-}" != "$output_before" ]; then
			output_before=$output
			say "$output"
		fi
		sleep "${every_s:-1}" 2>/dev/null || sleep 1 # not every sleep accepts fractions
	done
}

stopped_by() { # CODE WHAT OUTPUT: fail, quoting the end of OUTPUT; a full disk changes CODE to restore_disk_full
	case $3 in
	*[Nn]'o space left'* | *[Ff]'ile too large'* | *[Dd]'isk quota'*) set -- restore_disk_full "$2" "$3" ;;
	esac
	give_up "$1" "$2: $(printf '%s\n' "$3" | tail -n 3 | tr '\n' ' ')"
}

# Functions for $keep, the run's folder, which holds new and replaced files.

apart() { # DIRECTORY: whether a rename between it and its parent would cross file systems
	[ -L "$1" ] || [ "$(stat -c %d "$1/.")" != "$(stat -c %d "$1/..")" ] ||
		awk -v dir="$(cd "$1" && pwd -P)" '$5 == dir { found = 1 } END { exit !found }' /proc/self/mountinfo
}

keep_dir() { # put $keep inside the data directory if that is a separate file system
	if [ -d "$data_dir" ] && apart "$data_dir"; then keep=$data_dir/.holdfast-${keep##*.holdfast-}; fi
}

data_dir_target() { # print the data directory, or its target if it is a dangling link, as after a disk replacement
	if [ ! -L "$data_dir" ] || [ -e "$data_dir" ]; then echo "$data_dir" && return; fi
	target=$(readlink "$data_dir")
	case $target in /*) echo "$target" ;; *) echo "${data_dir%/*}/$target" ;; esac
}

create_link_target() { # create the target of a dangling link
	lost=$(data_dir_target)
	[ "$lost" != "$data_dir" ] || return 0
	output=$({ (umask 022 && mkdir -p "${lost%/*}") && mkdir -m 700 "$lost"; } 2>&1) ||
		stopped_by restore_tool_failed "creating $lost" "$output"
}

make_keep() {
	create_link_target
	keep_dir
	output=$(mkdir -p "$keep" 2>&1 && chmod 700 "$keep" 2>&1) || stopped_by restore_tool_failed "creating $keep" "$output"
}

move() { # FROM TO: rename atomically, and never copy
	[ "$(stat -c %d "${1%/*}")" = "$(stat -c %d "${2%/*}")" ] ||
		give_up restore_layout_unsupported "$1 and $2 are on different file systems"
	output=$(mv "$1" "$2" 2>&1) || stopped_by restore_tool_failed "moving $1 to $2" "$output"
}

not_in_use() { # fail if the database is locked, which means that etcd is running
	db=$data_dir/member/snap/db
	[ -f "$db" ] || return 0
	if command -v flock >/dev/null; then
		flock -n 3 3<"$db" && return 0
	else
		grep -q ":$(stat -c %i "$db") " /proc/locks || return 0
	fi
	give_up restore_etcd_still_runs "a process holds the lock on $db"
}

check_data_layout() { # require the data to be one folder on one file system; a missing WAL is fine
	place=$data_dir/member
	[ ! -L "$place/wal" ] || give_up restore_layout_unsupported "$place/wal is a link: the WAL is outside the data directory"
	place=$(cd "$data_dir" 2>/dev/null && pwd -P)/member
	awk -v dir="$place/" 'index($5 "/", dir) == 1 { exit 1 }' /proc/self/mountinfo ||
		give_up restore_layout_unsupported "there is a mount point at or below $place"
}

copy_ownership() { # DIRECTORY: give it the old data's owner, mode and SELinux label; sets $owner and $mode
	# A non-root etcd must own its data, regardless of the previous owner.
	like=$data_dir/member owner=0:0 mode=700
	[ -e "$like" ] || like=$data_dir
	[ ! -e "$like" ] || owner=$(stat -c %u:%g "$like")
	[ ! -e "$data_dir/member" ] || mode=$(stat -c %a "$data_dir/member")
	case ${runs_as:-} in '' | "$owner" | "${owner%:*}") ;; *) owner=$runs_as ;; esac
	output=$({
		chown -R "$owner" "$1" && chmod "$mode" "$1" || exit 1
		[ ! -e /sys/fs/selinux/enforce ] || [ ! -e "$like" ] || chcon -R --reference="$like" "$1"
	} 2>&1) || stopped_by restore_tool_failed "setting the new data's owner, mode and label" "$output"
}

body_sha256() { # FILE BYTES: hash the first BYTES bytes
	{ dd bs=131072 count=$(($2 / 131072)) && dd bs=512 count=$(($2 % 131072 / 512)); } 2>/dev/null <"$1" |
		sha256sum | cut -d ' ' -f 1
}

trailer_of() { # FILE: print its last 32 bytes in hex
	tail -c 32 "$1" | od -An -v -t x1 | tr -d ' \n'
}

snapshot_is() { # FILE SHA256: whether the content hashes to SHA256, and the 32-byte trailer holds the same hash
	bytes=$(($(wc -c <"$1") - 32))
	[ $bytes -gt 0 ] && [ $((bytes % 512)) -eq 0 ] && [ "$(body_sha256 "$1" $bytes)" = "$2" ] &&
		[ "$(trailer_of "$1")" = "$2" ]
}

fingerprint() { # DIRECTORY NAME...: print what changes whenever one of these files, or a file below them, is written
	(cd "$1" && shift && find "$@" -type f -exec stat -c '%n %i %s %y %z' {} \; | sort) 2>/dev/null
}

snapshot_stamp() { # SHA256: the boot id is included, because a crash can lose a file's content but keep its times
	echo "$1 $(cat /proc/sys/kernel/random/boot_id) $(fingerprint "$keep" snapshot.db)"
}

kept_snapshot_is() { # SHA256: like snapshot_is for $keep/snapshot.db, but does not hash an unchanged download again
	[ -f "$keep/snapshot.db" ] || return 1
	[ "$(cat "$keep/snapshot.db-checked" 2>/dev/null)" = "$(snapshot_stamp "$1")" ] || snapshot_is "$keep/snapshot.db" "$1"
}

# The files in a secrets bundle.

same_file() { # FILE FILE
	[ -L "$1" ] && [ -L "$2" ] && [ "$(readlink "$1")" = "$(readlink "$2")" ] && return 0
	[ ! -L "$1" ] && [ ! -L "$2" ] && [ -f "$1" ] && [ -f "$2" ] &&
		[ "$(stat -c '%a %u:%g' "$1")" = "$(stat -c '%a %u:%g' "$2")" ] && [ "$(sha256sum <"$1")" = "$(sha256sum <"$2")" ]
}

place_of() { # PATH: print a bundle file's destination; pod manifests go to $aside, so that no pod starts yet
	if printf '%s\n' "$pods" | grep -q " $1\$"; then echo "$aside/${1##*/}"; else echo "$1"; fi
}

record_added() { # PATH: record an added file or folder; starts with a newline in case the last write was cut off
	printf '\n%s\n' "$1" >>"$keep/brought"
}

put_file() { # FROM TO [OLD]: copy FROM to TO; keep the original as OLD, or record that there was none
	next=${2%/*}/.holdfast.new
	rm -f "$next"
	! same_file "$1" "$2" || return 0
	# A container runtime creates an empty folder if a file that it has to mount is missing.
	[ -L "$2" ] || [ ! -d "$2" ] || rmdir "$2" 2>/dev/null ||
		give_up restore_layout_unsupported "$2 is a folder on the node but a file in the bundle"
	output=$({
		if [ $# -eq 2 ] || [ -e "$3" ] || [ -L "$3" ]; then
			:
		elif [ -e "$2" ] || [ -L "$2" ]; then
			mkdir -p "${3%/*}" && cp -Pp "$2" "$keep/old-files.new" && mv -f "$keep/old-files.new" "$3" || exit 1
		else
			record_added "$2" || exit 1
		fi
		[ ! -L "$2" ] || rm -f "$2" || exit 1
		cp -Pp "$1" "$next" && mv -f "$next" "$2" || exit 1
		[ -z "$(command -v restorecon)" ] || restorecon "$2"
	} 2>&1) || stopped_by restore_tool_failed "writing $2" "$output"
}

# Static pods. Each line of $pods is "CONTAINER MANIFEST".

put() { # FROM TO: move a manifest, unless it has already been moved
	if [ ! -e "$1" ]; then
		[ ! -e "$2" ] || return 0
		for other in "${1%/*/*}"/holdfast-*/"${1##*/}"; do
			[ ! -e "$other" ] || give_up restore_manifest_missing \
				"another restore has moved ${1##*/} aside. To take over from it: mv ${other%/*}/* ${2%/*}/"
		done
		give_up restore_manifest_missing "neither $1 nor $2 exists"
	fi
	if [ -e "$2" ] && [ "$(cat "$1")" != "$(cat "$2")" ]; then
		give_up restore_manifest_twice "$1 and $2 both exist and differ"
	fi
	output=$(mv -f "$1" "$2" 2>&1) || stopped_by restore_tool_failed "moving $1 to $2" "$output"
}

move_pods() { # out | back: move the manifests to $aside, or back
	printf '%s\n' "$pods" | while read -r container path; do
		case $1 in
		out) put "$path" "$aside/${path##*/}" ;;
		back) rm -f "$aside/.holdfast.new" && put "$aside/${path##*/}" "$path" ;;
		esac
	done || exit 1
	# If two manifests of one pod arrive together, such as etcd.yaml and etcd.yaml.bak, kubelet starts neither until it
	# is restarted. The caller's wait reports a pod that stays down.
	if [ "$1" = back ] && printf '%s\n' "$pods" | awk 'seen[$1]++ { twice = 1 } END { exit !twice }'; then
		systemctl restart kubelet </dev/null >&2 || true
	fi
}

answers() { # RUNTIME: whether it is usable; crictl must support --label, or it may miss running containers
	case ${answered:-} in *"$1 "*) return 0 ;; esac # if it has stopped responding since, its next query fails
	case $1 in
	crictl) crictl ps --help | grep -q -e --label && crictl ps -q ;;
	ctr) ctr -n k8s.io tasks list ;;
	docker) docker ps -q ;;
	esac >/dev/null 2>&1 && answered="${answered:-}$1 "
}

sandboxes_in() { # RUNTIME NAME: print the static pod's sandboxes, in which kubelet could restart the container
	host=$(uname -n)
	host="$2-(${node_name:-$host|${host%%.*}})\$"
	case $1 in
	crictl) crictl pods -q --state ready --namespace kube-system --name "^$host" ;;
	ctr)
		list_tasks || return 1
		[ -n "$running" ] || return 0
		of_name=$(ctr -n k8s.io containers list -q \
			"labels.\"io.cri-containerd.kind\"==sandbox,labels.\"io.kubernetes.pod.name\"~=\"^$host\"") || return 1
		only_running "$of_name"
		;;
	docker)
		of_name=$(docker ps --filter label=io.kubernetes.container.name=POD --format '{{.Label "io.kubernetes.pod.name"}}') || return 1
		printf '%s\n' "$of_name" | grep -E "^$host" || true
		;;
	esac
}

find_running() { # CONTAINER [sandbox]: set $found to the running ids; fails if no runtime responds or a query fails
	found="" no_runtime=1
	for client in crictl ctr docker; do
		if ! command -v $client >/dev/null || ! answers $client; then continue; fi
		no_runtime=0
		ids=$(running_in $client "$1" 2>/dev/null) || return 1
		[ -z "${2:-}" ] || ids=$ids$(sandboxes_in $client "$1" 2>/dev/null) || return 1
		found=$found$ids
	done
	return $no_runtime
}

no_pod_runs() { # [sandbox]
	printf '%s\n' "$pods" | while read -r container path; do
		find_running "$container" "${1:-}" && [ -z "$found" ] || exit 1
	done
}

every_pod_runs() {
	printf '%s\n' "$pods" | while read -r container path; do
		find_running "$container" && [ -n "$found" ] || exit 1
	done
}

# kubelet delays the restart of a crashed container by up to five minutes. It keeps that back-off in memory, under the
# pod's UID, which a static pod retains when its manifest is moved away and back. Restarting kubelet clears it, and
# leaves running containers alone. The default patience_s is longer than kubelet's scan of the manifests (20 s).
clear_back_off() { # restart kubelet once if a pod is still down patience_s after the first call
	clear_at_s=${clear_at_s:-$(($(uptime_s) + ${patience_s:-25}))}
	[ "$clear_at_s" != never ] && [ "$(uptime_s)" -ge "$clear_at_s" ] && ! every_pod_runs || return 0
	clear_at_s=never
	say "restarting kubelet, which may be holding the pod in CrashLoopBackOff"
	systemctl restart kubelet </dev/null >&2 || true
}

pod_names() { # print the names as JSON strings
	printf '%s\n' "$pods" | awk '{ printf "%s\"%s\"", comma, $1; comma = "," }'
}

reload_units() {
	output=$(systemctl daemon-reload 2>&1) || stopped_by restore_unit_failed "systemctl daemon-reload" "$output"
}

restart_kubelet() { # restart kubelet, and wait until it stays up: a misconfigured kubelet is briefly active too
	output=$(systemctl restart kubelet 2>&1) || stopped_by kubelet_not_active "systemctl restart kubelet" "$output"
	wait_for kubelet_is_stable || give_up kubelet_not_active "kubelet did not stay active within $limit_s s"
}

kubelet_is_stable() {
	systemctl is-active --quiet kubelet && sleep 3 && systemctl is-active --quiet kubelet
}

# The restore tool. It comes from etcd's image if etcd runs in a container, and otherwise from the host.

image_dir=${image_dir:-/var/lib/holdfast/image}

can_restore() { # TOOL: whether it can restore a snapshot; etcdctl 3.6 cannot
	restore_help=$(ETCDCTL_API=3 "$1" snapshot restore --help 2>&1)
	case $restore_help in *initial-cluster-token*) ;; *) return 1 ;; esac
}

find_tool_in() { # DIRECTORY...: sets $tool
	for restore_program in etcdutl etcdctl; do
		for folder in "$@"; do
			tool=$folder/$restore_program
			if [ -x "$tool" ] && can_restore "$tool"; then return 0; fi
		done
	done
	tool=""
	return 1
}

can_use_client() { # CLIENT: whether it is installed and allowed by $clients; a wrong client may take 10 s to fail
	case " ${clients:-$1} " in *" $1 "*) command -v "$1" >/dev/null ;; *) return 1 ;; esac
}

snapshotters() { # print containerd's snapshotters
	ctr plugins list 2>/dev/null | awk '/snapshotter/ && $NF == "ok" { print $2 }'
}

close_image() { # an image that an earlier step has left open may be in any snapshotter
	if [ -d "$image_dir" ]; then
		! can_use_client ctr || for storage in ${image_storage:-default $(snapshotters)}; do
			storage=${storage#default}
			ctr -n k8s.io images unmount --rm ${storage:+--snapshotter "$storage"} "$image_dir" >/dev/null 2>&1
		done
		unset image_storage
		rmdir "$image_dir" 2>/dev/null || apart "$image_dir" || rm -rf "$image_dir"
	fi
}

open_image() { # IMAGE: make its binaries available under image_dir; never pulls
	close_image
	mkdir -p "$image_dir"
	if can_use_client ctr; then
		ctr -n k8s.io images mount "$1" "$image_dir" >/dev/null 2>&1 && image_storage=default && return
		for storage in $(snapshotters); do
			ctr -n k8s.io images mount --snapshotter "$storage" "$1" "$image_dir" >/dev/null 2>&1 && image_storage=$storage && return
		done
	fi
	for client in docker podman; do
		if ! $client image inspect "$1" >/dev/null 2>&1; then continue; fi
		mkdir -p "$image_dir/usr/local"
		copied=$($client create "$1" etcd)
		$client cp "$copied:/usr/local/bin" "$image_dir/usr/local/bin" >/dev/null 2>&1
		$client rm "$copied" >/dev/null 2>&1
		return
	done
}

stored_layers() { # IMAGE: print the folders of its layers in CRI-O's store, the top one first. crictl cannot mount them
	store=$(sed -n 's/^[[:space:]]*\(graph\)\{0,1\}root *= *"\([^"]*\)".*/\2/p' /etc/containers/storage.conf \
		/etc/crio/crio.conf /etc/crio/crio.conf.d/* 2>/dev/null | tail -n 1)
	store=${image_store:-${store:-/var/lib/containers/storage}}
	layer=$(awk -v name="\"$1\"" '{
		for (at = split($0, images, /[{]"id":/); at; at--)
			if (match(images[at], /"names":[^]]*/) && index(substr(images[at], RSTART, RLENGTH), name)) print images[at]
	}' "$store/overlay-images/images.json" 2>/dev/null | sed -n 's/.*"layer":"\([0-9a-f]*\)".*/\1/p')
	while [ -n "$layer" ]; do
		echo "$store/overlay/$layer/diff"
		layer=$(grep -so "{\"id\":\"$layer\",[^{]*" "$store/overlay-layers/layers.json" | sed -n 's/.*"parent":"\([0-9a-f]*\)".*/\1/p')
	done
}

find_tool_below() { # ROOT...: sets $tool
	for each_root in "$@"; do
		shift
		set -- "$@" "$each_root/usr/local/bin" "$each_root/usr/bin" "$each_root/bin" "$each_root/opt/bitnami/etcd/bin"
	done
	find_tool_in "$@"
}

find_tool() { # set tool and tool_version (such as "etcdutl 3.5.1"); fails if there is no tool
	tool=""
	if [ "$how" = container ]; then
		trap close_image EXIT
		trap 'exit 143' TERM INT HUP
		for image in "$etcd_image" "${etcd_image%%@*}" "docker.io/$etcd_image"; do
			open_image "$image"
			! find_tool_below "$image_dir" || break
			# shellcheck disable=SC2046 # split into folders on purpose
			! find_tool_below $(stored_layers "$image") || break
		done
	fi
	if [ -z "$tool" ]; then
		# shellcheck disable=SC2046 # split into directories on purpose
		find_tool_in $(printf '%s' "$PATH" | tr ':' ' ') || return 1
	fi
	tool_version=$(ETCDCTL_API=3 "$tool" version | sed -n 's/^\(etcd[a-z]*\) version: */\1 /p')
}

bumps() { # whether the tool that find_tool has found supports --bump-revision (since 3.4.27 and 3.5.10)
	case $restore_help in *--bump-revision*) ;; *) return 1 ;; esac
}

# Queries to etcd and the API server.

locate_etcd() { # find the member's container once for the queries that follow; that takes as long as a query
	is_located=""
	if in_container; then find_container "$etcd_name" || return 1; fi
	is_located=1
}

member_etcdctl() { # ARGUMENTS: run etcdctl on the member
	[ -n "${is_located:-}" ] || ! in_container || find_container "$etcd_name" 2>/dev/null || return 1
	run_etcdctl --command-timeout 8s "$@" </dev/null
}

ask_etcd() { # ARGUMENTS: print the output of etcdctl, and its errors if it fails
	output_of member_etcdctl "$@"
}

resolve_revision() { # replace $at with the current revision if it is 0, compacted or in the future
	# $at can be in the future: a revision bump counts from the snapshot's last record, which after a compaction may be
	# older than the backup's revision.
	output="" status=$(ask_etcd endpoint status -w json) || return 1
	output=$(ask_etcd get / --limit 1 --keys-only --rev "$at") || case $output in *compacted* | *future*) at=0 ;; *) return 1 ;; esac
	[ "$at" != 0 ] || at=$(printf '%s' "$status" | number revision)
}

number() { # NAME: print its value in the JSON on standard input, or 0
	value=$(tr -d ' \n' | sed -n "s/.*\"$1\":\"\{0,1\}\(-\{0,1\}[0-9][0-9]*\).*/\1/p")
	echo "${value:-0}"
}

ask_api() { # METHOD PATH [BODY]: print the response on one line; fails on an HTTP error, with 3 for a missing permission
	method=$1 where=$api_url$2
	shift 2
	[ $# -eq 0 ] || set -- -H 'Content-Type: application/json' -d "$1"
	answer=$(api_curl -m 15 -X "$method" "$@" "$where")
	case $answer in *2[0-9][0-9]) printf '%s' "${answer%???}" | tr -d '\n' && return ;; esac
	api_error "$answer"
	is_rejected "$answer" && lacks_permission -X "$method" "$@" "$where" && return 3
	return 1
}

try_api() { # like ask_api, but sets $output, and ends the step if a permission is missing, because waiting cannot help
	output=$(ask_api "$@" 2>&1) && return
	[ $? -ne 3 ] || give_up api_forbidden "the API server rejected the node's administrator credentials: $output"
	return 1
}

# Quorum. A voter is healthy if it serves a linearizable read. etcdctl checks for alarms only after such a read.

count_voters() { # set $members, $voters, $healthy and $healthy_others (excluding $member_id); fails if listing fails
	members=$(ask_etcd member list) || return 1
	# Some releases report a member's health on stderr.
	health=$(member_etcdctl endpoint health --cluster 2>&1 | grep -E ' is healthy|Active Alarm')
	# shellcheck disable=SC2046 # split into words on purpose
	set -- $(printf '%s\n' "$health" "" "$members" | awk -F ', ' -v id="${member_id:-}" '
		/ is healthy|Active Alarm/ { split($0, words, " "); healthy_urls[words[1]] = 1 }
		NF >= 5 && $6 != "true" {
			voters++
			count = split($5, urls, ",")
			for (number = 1; number <= count; number++) if (urls[number] in healthy_urls) {
				healthy++
				if ($1 != id) others++
				break
			}
		}
		END { print voters + 0, healthy + 0, others + 0 }')
	voters=$1 healthy=$2 healthy_others=$3
}

need_voters() {
	count_voters || give_up quorum_would_be_lost "cannot list the members: $members"
}

need_quorum() { # HEALTHY VOTERS WHAT
	[ "$1" -ge $(($2 / 2 + 1)) ] ||
		give_up quorum_would_be_lost "$3: $1 of $2 voters would be healthy, but $(($2 / 2 + 1)) are needed"
}
