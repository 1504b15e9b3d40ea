# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Report this node's etcd member and cluster. Read-only; queries fail independently.
#
# Variables: how (container, openshift, host), etcd_name, endpoint, ca, cert, key_file, data_dir; runs_as if etcd
# does not run as root.
# With contents, also count the keys and Secrets, and read the namespace kube-system. This needs no quorum.
# With landmarks too, the leader lists the folders of objects/landmarks.py.
# With hash_revision and query_timeout_s, report only the HashKV at that revision.

ask() { # NAME ARGUMENTS
	question=$1
	shift
	answer=$(run_etcdctl --command-timeout "${query_timeout_s:-8}s" "$@" 2>"said.$question" </dev/null)
	code=$?
	echo $code | section "$question code"
	printf '%s\n' "$answer" | head -c 65536 | section "$question out"
	tail -c 3000 "said.$question" | section "$question err"
	rm -f "said.$question"
}

list_folder() { # FOLDER: print its names, the newest of them with their first revisions, and the Terminating ones
	keys_only=true
	[ "$1" != namespaces ] || keys_only=false
	found=$(run_etcdctl --command-timeout 5s get "$prefix/$1/" --prefix --limit 1000 --keys-only=$keys_only -w fields \
		--consistency s 2>/dev/null </dev/null) || return
	rows=$(printf '%s\n' "$found" | awk '
		$1 == "\"Key\"" { name = $0; sub(/.*\//, "", name); sub(/"$/, "", name) }
		$1 == "\"CreateRevision\"" { created = $3 }
		$1 == "\"Value\"" && name !~ / / { print name, created, (index($0, "\\n\\vTerminating") > 0) }')
	echo "$1 $(printf '%s\n' "$rows" | cut -d ' ' -f 1 | tr '\n' ' ')."
	echo "created $1 $(printf '%s\n' "$rows" | sort -k 2,2nr | head -n 10 | cut -d ' ' -f 1,2 | tr ' \n' '= ')."
	$keys_only || echo "terminating $(printf '%s\n' "$rows" | awk '$3 { printf "%s ", $1 }')."
}

list_landmarks() { # list each folder that can be read. A complete line ends with a full stop
	own_id=$(printf '%s' "$answer" | sed -n 's/.*"member_id":\([0-9]*\).*/\1/p')
	case $answer in *"\"leader\":$own_id,"*) ;; *) return ;; esac
	number=0
	for folder in daemonsets/kube-system deployments/kube-system statefulsets/kube-system namespaces \
		apiextensions.k8s.io/customresourcedefinitions minions clusterrolebindings; do
		number=$((number + 1))
		list_folder $folder >listed.$number &
	done
	wait
	cat listed.* | head -c 20000 | section landmarks # Systems Manager limits the output
	rm -f listed.*
}

ask_the_rest() { # the queries run at once, so that their timeouts do not add up
	# Without a leader, these two can only time out, unless an old release answers from its own state.
	case $answer in *'etcdserver: no leader'*) query_timeout_s=2 ;; esac
	ask members member list -w json >asked.members &
	ask alarms alarm list -w json >asked.alarms &
	if [ -n "${contents:-}" ]; then
		prefix=/registry query_timeout_s=5
		[ "$how" != openshift ] || prefix=/kubernetes.io
		ask keys get "" --prefix --limit 1 --keys-only --consistency s -w json >asked.keys &
		ask secrets get $prefix/secrets/ --prefix --limit 1 --keys-only --consistency s -w json >asked.secrets &
		ask namespace get $prefix/namespaces/kube-system --consistency s -w json >asked.namespace &
		[ -z "${landmarks:-}" ] || list_landmarks >asked.landmarks &
	fi
	wait
	cat asked.*
	rm -f asked.*
}

wrong_owner() { # report a data folder with the wrong owner, which makes etcd exit at startup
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
	rm -f said
}

find_etcdctl
{
	echo "$problem" | section problem
	if [ -n "${hash_revision:-}" ]; then
		[ -n "$problem" ] || ask hash endpoint hashkv --rev "$hash_revision" -w json
		exit 0
	fi
	code=1
	[ -n "$problem" ] || ask status endpoint status -w json
	if [ "$code" -eq 0 ]; then # otherwise these queries are useless and may be slow
		ask_the_rest
		(cd "${data_dir:-}/member/wal" && stat -c '%Y %n' -- *.wal) 2>/dev/null | tail -n 12 | section wal
	fi
} | pack holdfast-etcd-1
