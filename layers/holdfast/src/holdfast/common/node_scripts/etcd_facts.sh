# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Report this node's etcd member and cluster. Read-only; queries fail independently.
#
# Variables: how (container, openshift, host), etcd_name, endpoint, ca, cert, key_file, data_dir; runs_as if etcd
# does not run as root.
# With contents, also count the keys and Secrets, and read the namespace kube-system. This needs no quorum.
# With landmarks too, the leader lists the folders of formats/kubernetes/landmarks.py.
# With hash_revision and query_timeout_s, report only the HashKV at that revision.
true # library: key_count

ask() { # NAME ARGUMENTS
	question=$1
	shift
	answer=$(run_etcdctl --command-timeout "${query_timeout_s:-8}s" "$@" 2>"said.$question" </dev/null)
	code=$?
	text_section "$question code" $code
	[ ${#answer} -le 65536 ] || answer=$(printf %.65536s "$answer")
	text_section "$question out" "$answer"
	if [ -s "said.$question" ]; then tail -c 3000 "said.$question" | section "$question err"; else text_section "$question err" ""; fi
}

list_folder() { # FOLDER: print its names, the newest of them with their first revisions, and the Terminating ones
	keys_only=true
	[ "$1" != namespaces ] || keys_only=false
	run_etcdctl --command-timeout 5s get "$prefix/$1/" --prefix --limit 1000 --keys-only=$keys_only -w fields \
		--consistency s 2>/dev/null </dev/null | awk -v folder="$1" '
		$1 == "\"Key\"" { name = $0; sub(/.*\//, "", name); sub(/"$/, "", name) }
		$1 == "\"CreateRevision\"" { revision = $3 }
		$1 == "\"Value\"" && name !~ / / {
			names = names name " "; created[name] = revision
			if (index($0, "\\n\\vTerminating")) terminating = terminating name " "
		}
		$1 == "\"Count\"" { # the response is complete
			for (count = 1; count <= 10; count++) {
				newest = ""
				for (name in created) if (newest == "" || created[name] + 0 > created[newest] + 0) newest = name
				if (newest != "") listed = listed newest "=" created[newest] " "
				delete created[newest]
			}
			print folder " " names ".\ncreated " folder " " listed "."
			if (folder == "namespaces") print "terminating " terminating "."
		}'
}

list_landmarks() { # list each folder that can be read. A complete line ends with a full stop
	own_id=${answer#*\"member_id\":}
	own_id=${own_id%%[!0-9]*}
	case $answer in *"\"leader\":$own_id,"*) ;; *) return ;; esac
	number=0
	for folder in daemonsets/kube-system deployments/kube-system statefulsets/kube-system namespaces \
		apiextensions.k8s.io/customresourcedefinitions minions clusterrolebindings; do
		number=$((number + 1))
		list_folder $folder >listed.$number &
	done
	wait
	text_section landmarks "$(cat listed.* | head -c 20000)" # Systems Manager limits the output
}

count_keys() {
	if counted=$(metered_key_count "$answer" "${http_url:-$endpoint}" "$ca" "$cert" "$key_file"); then
		text_section "keys code" 0
		text_section "keys out" "$counted"
	else
		ask keys get "" --prefix --limit 1 --keys-only --consistency s -w json
	fi
}

count_compactions() { # a member has a stored hash only if it has finished a compaction since it started
	finished=$(metrics_if_large "$answer" "${http_url:-$endpoint}" "$ca" "$cert" "$key_file" |
		awk '$1 == "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count" { print $2 }')
	[ -z "$finished" ] || text_section compactions "$finished"
}

ask_the_rest() { # the queries run at once, so that their timeouts do not add up
	# Without a leader, these two can only time out, unless an old release answers from its own state.
	case $answer in *'etcdserver: no leader'*) query_timeout_s=2 ;; esac
	ask members member list -w json >asked.members &
	ask alarms alarm list -w json >asked.alarms &
	count_compactions >asked.compactions &
	if [ -n "${contents:-}" ]; then
		prefix=/registry query_timeout_s=5
		[ "$how" != openshift ] || prefix=/kubernetes.io
		count_keys >asked.keys &
		ask secrets get $prefix/secrets/ --prefix --limit 1 --keys-only --consistency s -w json >asked.secrets &
		ask namespace get $prefix/namespaces/kube-system --consistency s -w json >asked.namespace &
		[ -z "${landmarks:-}" ] || list_landmarks >asked.landmarks &
	fi
	wait
	cat asked.*
}

wrong_owner() { # report a data directory with the wrong owner, which makes etcd exit at startup
	[ -n "${runs_as:-}" ] || return 1
	for folder in "$data_dir/." "$data_dir/member" "$data_dir/member/snap" "$data_dir/member/wal"; do
		whose=$(stat -c %u:%g "$folder" 2>/dev/null) || continue
		[ "${whose%:*}" = "${runs_as%:*}" ] || { echo "etcd runs as $runs_as, but ${folder%/.} is owned by $whose" && return; }
	done
	return 1
}

find_etcdctl() { # if etcdctl cannot run, set $problem to "KIND MESSAGE"
	problem=""
	if [ "$how" = host ]; then
		command -v etcdctl >/dev/null || problem="tool etcdctl is not on the node's PATH"
		return
	fi
	find_container "$etcd_name" 2>said
	case $? in
	1) problem="tool none of crictl, ctr and docker is on the node's PATH" ;;
	2) problem=$(wrong_owner) && problem="owner $problem" || problem="container no running container is named $etcd_name$(sed -n '$s/^./: &/p' said)" ;;
	3) problem="tool etcdctl cannot be run in the container $etcd_name: $(tail -n 1 said)" ;;
	esac
}

all_sections() {
	text_section problem "$problem"
	if [ -n "${hash_revision:-}" ]; then
		[ -n "$problem" ] || ask hash endpoint hashkv --rev "$hash_revision" -w json
		return
	fi
	code=1
	[ -n "$problem" ] || ask status endpoint status -w json
	[ "$code" -eq 0 ] || return # the other queries would be useless, and may be slow
	ask_the_rest
	cd "${wal_folder:-${data_dir:-}/member/wal}" 2>/dev/null || return
	set -- *.wal
	[ $# -le 12 ] || shift $(($# - 12))
	text_section wal "$(stat -c '%Y %n' -- "$@" 2>/dev/null)"
}

find_etcdctl
pack_text holdfast-etcd-1 "$(all_sections; echo .)"
rm -f said said.* asked.* listed.*
