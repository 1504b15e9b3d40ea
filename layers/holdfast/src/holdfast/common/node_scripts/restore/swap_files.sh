# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Install the bundle's files, keeping replaced ones in $keep/old-files. Pod manifests go to $aside, so that kubelet does
# not start them yet.
# Variables: keep, data_dir, aside, pods (lines "CONTAINER MANIFEST"). With only_missing, the node keeps its own files.
# The files in strays (lines) are not installed.
is_own() { # PLACE: succeed if the file has content, and this run did not put it there
	[ -f "$1" ] && [ -s "$1" ] && [ ! -e "$keep/old-files$1" ] && ! grep -qsxF -- "$1" "$keep/brought"
}
stays() { # PLACE: a certificate and its key stay only together
	case $1 in
	*.crt) partner=${1%.crt}.key ;;
	*.key) partner=${1%.key}.crt ;;
	*) partner=$1 ;;
	esac
	is_own "$1" && { [ ! -e "$keep/files/tree$partner" ] || is_own "$partner"; }
}
true # library: stray_copies
is_stray() { # PATH, such as etcd.yaml.bak beside etcd.yaml: kubelet would start that pod too early, and then again
	[ -n "${strays+planned}" ] || { is_stray_copy "$1"; return; }
	[ -n "$strays" ] && printf '%s\n' "$strays" | grep -qxF -- "$1"
}
keep_dir
[ -d "$keep/files/tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
# A host without any of the bundle's keys and YAML files is new, and has only its packages' defaults.
[ -z "${only_missing:-}" ] || only_missing=$( (cd "$keep/files/tree" && find . -name '*key*' -o -name '*.yaml') | while IFS= read -r path; do
	! is_own "${path#.}" || echo 1
done)
umask 077
mkdir -p ${pods:+"$aside"} "$keep/old-files"
(cd "$keep/files/tree" && find . -type d) | while IFS= read -r folder; do
	folder=${folder#.}
	[ ! -d "$folder/" ] || continue
	output=$({
		record_added "$folder/" && mkdir -m "$(stat -c %a "$keep/files/tree$folder")" "$folder" &&
			chown "$(stat -c %u:%g "$keep/files/tree$folder")" "$folder" || exit 1
		[ -z "$(command -v restorecon)" ] || restorecon "$folder"
	} 2>&1) || stopped_by restore_tool_failed "creating $folder" "$output"
done || exit 1
(cd "$keep/files/tree" && find . ! -type d) | while IFS= read -r path; do
	path=${path#.}
	! is_stray "$path" || continue
	place=$(place_of "$path")
	if [ -n "${only_missing:-}" ] && stays "$place"; then continue; fi
	put_file "$keep/files/tree$path" "$place" "$keep/old-files$place"
done || exit 1
[ ! -d "$keep/files/tree/etc/systemd" ] || reload_units
files=$(($(find "$keep/files/tree" ! -type d | wc -l))) kept=$(($(find "$keep/old-files" ! -type d | wc -l)))
result "{\"files\":$files,\"kept\":$kept}"
