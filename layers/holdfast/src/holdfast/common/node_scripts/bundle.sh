# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Archive the files that a restore needs besides the database. Upload them to one presigned URL, and their public
# certificates to another. Needs common.sh and certificates.sh. Changes nothing on the node, not even file modes.
#
# Variables: paths (absolute, one per line), encryption_config (a path, or empty); secrets: bundle_url, certificates_url.
# With manifests (a folder) and pod_files.sh, the bundle also has what those static pods need. edits (see edits.sh)
# has the digests of the files that a restore may edit, as the survey found them.
#
# A distribution may define make_files. Files that it writes under work/made are archived as if they were under /. Their
# names must not contain spaces.
true # library: edits
MAX_PUT_BYTES=5000000000

clean() {
	trap '' TERM INT HUP
	remove_work
}

add() { # PATH: add it to $list unless it is already covered; tar would store a duplicate as a link to itself
	while IFS= read -r listed_path; do
		case ${listed_path:+$1} in "") ;; "$listed_path" | "$listed_path"/*) return ;; esac
	done <<-END
		$list
	END
	list=$list${list:+$LINE}$1
}

add_with_target() { # PATH: archive a symlink as a link, and its target separately
	add "$1"
	[ -L "$1" ] || return 0
	target=$(readlink -f -- "$1") && [ -e "$target" ] && add "$target"
}

choose_paths() { # sets list and missing
	list="" missing=""
	asked=$paths
	if [ -n "${manifests:-}" ]; then
		find_pod_files
		read_file work/mounted
		asked=$asked$LINE$content
	fi
	[ -z "$encryption_config" ] || asked=$asked$LINE$encryption_config
	asked=$(printf '%s\n' "$asked" | sort -u) # sort folders before their contents
	while IFS= read -r path; do
		path=${path%/}
		case $path in /*) ;; *) continue ;; esac
		if [ -e "$path" ] || [ -L "$path" ]; then
			add_with_target "$path"
		else
			missing="$missing${missing:+,}\"$(as_json "$path")\""
		fi
	done <<-END
		$asked
	END
	[ -n "$list" ] || give_up node_bundle_empty "none of the bundle's paths exists on the node"
}

with_list() { # FUNCTION: call it with the paths, which are absolute and so cannot look like options
	with_lines "$list" "$1"
}

count() { # PATHS
	find "$@" -type f | sort -u | wc -l
}

add_links() { # add the files that symlinks under the paths point to
	find "$@" -type l >work/links
	while IFS= read -r path; do
		target=$(readlink -f -- "$path") && [ -f "$target" ] && add "$target"
	done <work/links
}

enough_space() { # PATHS
	bytes=$(du -sk "$@" 2>/dev/null | awk '{ sum += $1 } END { printf "%.0f", sum * 1024 }')
	[ "$bytes" -lt $MAX_PUT_BYTES ] || give_up upload_too_large "the bundle's paths total $bytes bytes"
	find_space .
	[ "$free" -ge $((bytes * 2)) ] || give_up node_disk_short "$PWD has $free bytes free; the bundle needs twice its size of $bytes bytes"
}

pack() { # PATHS: archive them as work/bundle
	need tar
	case $(tar --version 2>/dev/null) in *GNU*) gnu=1 ;; *) gnu=0 ;; esac
	made=""
	[ ! -d work/made ] || made=$(cd work/made && find . -type f | sed 's/^..//')
	{
		# shellcheck disable=SC2086 # split into names on purpose
		tar -cf - ${made:+-C work/made} "$@" $made 2>work/tar
		echo $? >work/tar.status
	} | compress_stream >work/bundle 2>work/tool || failed $? work/tool node_tool_failed "$compression"
	read -r status <work/tar.status
	# GNU tar exits with 1 if a file changed while it was read; in busybox, 1 is an error.
	if [ "$status" = 1 ] && [ $gnu = 1 ]; then
		warn "tar: $(error_line work/tar)"
	elif [ "$status" != 0 ]; then
		failed "$status" work/tar node_tool_failed tar
	fi
}

compare_with_survey() {
	has_digest "$path" "$before" || is_as_surveyed=false
}

trap clean EXIT
trap 'exit 143' TERM INT HUP
need curl sha256sum awk sed find sort du df readlink
prepare_work_dir
check_url "$bundle_url"
check_url "$certificates_url"
choose_paths
if command -v make_files >/dev/null; then make_files; fi
with_list add_links
with_list enough_space
files=$(with_list count)
[ "$((files))" -ge 1 ] || give_up node_bundle_empty "the bundle's paths contain no files"
with_list pack
is_as_surveyed=${edits+true}
[ -z "$is_as_surveyed" ] || each_edit compare_with_survey
for _ in $made; do files=$((files + 1)); done
with_list certificates >work/certificates.pem || give_up node_disk_full "cannot write to $PWD"
keys=""
[ -z "$encryption_config" ] || [ ! -f "$encryption_config" ] || keys=$(encryption_keys "$encryption_config")
size=$(size_of work/bundle)
object_sha256=$(sha256 <work/bundle)
send work/bundle "$bundle_url" "the bundle" "$put_headers"
send work/certificates.pem "$certificates_url" "the certificates" "$put_headers"
result "$(printf '{"compression":"%s","size":%s,"object_sha256":"%s","files":%s,"encryption_keys":[%s],' \
	"$compression" "$size" "$object_sha256" "$((files))" "$keys")$(printf '"missing":[%s],"warnings":[%s]%s}' \
	"$missing" "$warnings" "${is_as_surveyed:+,\"is_as_surveyed\":$is_as_surveyed}")"
