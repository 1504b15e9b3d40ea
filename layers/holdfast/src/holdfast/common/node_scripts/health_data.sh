# shellcheck shell=sh disable=SC2154,SC3013 # see health.sh for the variables; dash, bash and BusyBox all have -ef
# Compare the database that etcd has open with the configured one, and list the other data directories around it.
#
# Optional variables: own_url (the member's peer URL), reads_folders (1 to open the folders' databases).
MAX_FOLDERS=6

find_open_files() { # set $descriptors to the folders that list the open files of every etcd
	descriptors=""
	find_processes etcd
	for process in $found_processes; do descriptors="$descriptors $process/fd"; done
}

is_open() { # FILE: a container has other paths than its host, so the files themselves are compared
	for listing in $descriptors; do
		for descriptor in "$listing"/*; do [ ! "$descriptor" -ef "$1" ] || return 0; done
	done
	return 1
}

runs_elsewhere() { # whether etcd has a database open, but not the configured one
	[ -n "$etcd_responds" ] && [ -n "$descriptors" ] && [ -z "${service_is_etcd:-}" ] || return 1
	! is_open "$data_dir/member/snap/db" || return 1
	# shellcheck disable=SC2086 # split into words on purpose
	case $(ls -l $descriptors 2>/dev/null) in */member/snap/db*) ;; *) return 1 ;; esac
}

list_databases() { # print those up to three levels below the data directory's parent, newest first. A mount there may hang
	# shellcheck disable=SC2016 # expanded by the inner shell
	briefly sh -c 'exec ls -Ltd "$1"/*/snap/db "$1"/*/*/snap/db "$1"/*/*/*/snap/db' sh "${data_dir%/*}" 2>/dev/null
}

describe_folder() { # FOLDER: it has snap/db
	in_use=false is_own=false status=""
	! is_open "$1/snap/db" || in_use=true
	if [ -n "$reads_folders" ]; then
		[ -z "${own_url:-}" ] || ! briefly grep -qsaF -e "$own_url" "$1"/snap/*.snap "$1/snap/db" "$1"/wal/*.wal || is_own=true
		$in_use || [ -z "$tool" ] || status=$(ETCDCTL_API=3 briefly env "$tool" snapshot status "$1/snap/db" -w json 2>/dev/null)
	fi
	case $status in *'"totalKey"'*) status=$(printf '%s' "$status" | number revision) ;; *) status=null ;; esac
	for log in "$1"/wal/*.wal; do :; done
	printf '{"path":"%s","is_open":%s,"is_own":%s,"revision":%s,"log_head":"%s","files":[' "$(as_json "$1")" \
		$in_use $is_own "$status" "$(od -An -v -t x1 -N 96 "$log" 2>/dev/null | tr -d ' \n')"
	stat -Lc '[%s,%Y]' "$1/snap/db" "$1"/wal/*.wal 2>/dev/null | awk '{ printf "%s%s", (NR > 1 ? "," : ""), $0 }'
	echo ']}'
}

probe_folders() { # Holdfast's own restores have saved what they set aside, so their folders are left out
	case $data_dir in /?*) ;; *) return 0 ;; esac
	find_open_files
	reads_folders=${reads_folders:-} tool=${tool:-} listed=0
	if runs_elsewhere; then
		reads_folders=1
		echo '"runs_elsewhere":true' >"$probes/field.elsewhere"
	fi
	list_databases >"$probes/databases"
	while IFS= read -r database <&3 && [ $listed -lt $MAX_FOLDERS ]; do
		case $database in *.holdfast-*) continue ;; /*) ;; *) continue ;; esac
		if [ ! -s "$database" ] || [ "$database" -ef "$data_dir/member/snap/db" ]; then continue; fi
		listed=$((listed + 1))
		[ "$listed$reads_folders$tool" != 11 ] || find_tool
		describe_folder "${database%/snap/db}" >"$probes/folder.$listed" </dev/null &
	done 3<"$probes/databases"
}
