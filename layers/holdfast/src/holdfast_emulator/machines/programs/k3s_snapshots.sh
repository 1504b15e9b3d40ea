# shellcheck shell=sh disable=SC2154 # k3s_settings.sh and k3s.sh set the variables
# etcd-snapshot save, ls and delete, across releases. From 1.30, the command calls the server. Earlier releases do the
# work in the command itself, and do not report what they saved. Up to 1.21, some options are missing.
#
# /run/server.fault injects one of the real program's failure modes:
#   learner, failed   a save prints nothing and exits with 0
#   busy              another save is in progress
#   refused           a save fails with a server error
#   late              a save times out, which ends the server's attempt too
#   silent            a save prints its usual output, but writes no file
#   s3                the configured snapshot bucket is unreachable
save_as() { # NAME
	mkdir -p "$snapshots"
	local_etcdctl snapshot save "$snapshots/$1" >/dev/null 2>&1
}

save() {
	name=$(setting name)
	full=${name:-on-demand}-$(uname -n)-$(date +%s)
	case $fault in
	learner | failed) exit 0 ;;
	busy) fatal "see server log for details: snapshot save already in progress" ;;
	refused) fatal "see server log for details: failed to get etcd-snapshot-dir" ;;
	silent) ;;
	late) fatal "Post \"https://127.0.0.1:6443/db/snapshot\": context deadline exceeded" ;;
	*) save_as "$full" || fatal "see server log for details" ;;
	esac
	if [ "$minor" -ge 30 ]; then log info "Snapshot $full saved."; else log info "Saving etcd snapshot to $snapshots/$full"; fi
}

list() { # prints JSON in kubectl's format
	printf '{\n    "kind": "List",\n    "apiVersion": "v1",\n    "metadata": {},\n    "items": ['
	comma=""
	for path in "$snapshots"/*; do
		[ -f "$path" ] || continue
		cat <<-END
			$comma
			        {
			            "kind": "ETCDSnapshotFile",
			            "apiVersion": "k3s.cattle.io/v1",
			            "metadata": {
			                "name": "local-${path##*/}",
			                "creationTimestamp": null,
			                "labels": {
			                    "etcd.$product.cattle.io/snapshot-storage-node": "$(uname -n)"
			                }
			            },
			            "spec": {
			                "snapshotName": "${path##*/}",
			                "nodeName": "$(uname -n)",
			                "location": "file://$path"
			            },
			            "status": {
			                "size": "$(wc -c <"$path")",
			                "creationTime": "$(date -u -r "$path" +%Y-%m-%dT%H:%M:%SZ)",
			                "readyToUse": true
			            }
			        }
		END
		comma=,
	done
	printf '    ]\n}\n'
}

list_legacy() { # the format before 1.30: one object on a single line
	comma="" objects=""
	for path in "$snapshots"/*; do
		[ -f "$path" ] || continue
		objects="$objects$comma\"local-${path##*/}\":{\"name\":\"${path##*/}\",\"location\":\"file://$path\",\"nodeName\":\"$(uname -n)\",\"size\":$(
			wc -c <"$path"
		),\"status\":\"successful\",\"compressed\":false}"
		comma=,
	done
	printf '{%s}\n' "$objects"
}

delete() { # ARGUMENTS
	for each in "$@"; do
		case $each in -*) continue ;; esac
		if rm "$snapshots/$each" 2>/dev/null; then log info "Snapshot $each deleted."; else log warning "Snapshot $each not found."; fi
	done
}

etcd_snapshot() { # VERB ARGUMENTS
	verb=$1
	shift
	if [ "$minor" -le 21 ]; then
		for each in "$@"; do
			case $each in --etcd-snapshot-compress* | -o) each=${each%%=*} && fatal "flag provided but not defined: -${each##*-}" ;; esac
		done
	fi
	local_etcdctl endpoint health >/dev/null 2>&1 || fatal "failed to get CA certs: connection refused"
	fault=$(cat /run/server.fault 2>/dev/null)
	if [ "$fault" = s3 ] && [ "$(setting etcd-s3)" = true ]; then
		fatal "see server log for details: https://127.0.0.1:6443/db/snapshot: 400 Bad Request"
	fi
	case $verb in
	save) save ;;
	ls) if [ "$minor" -ge 30 ]; then list; else list_legacy; fi ;;
	delete) delete "$@" ;;
	*) fatal "No help topic for '$verb'" ;;
	esac
}
