# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Install the bundle's token, node password, configuration, service and manifests on a new server. Replaced files are
# kept in $keep/old-files. Skips keys and certificates, which come from the database, and files that belong to packages.
# Variables: product, data, unit, keep, data_dir. With only_missing, a server that had etcd data keeps its own files,
# except for the token: check_server.sh has matched the bundle's with the snapshot.
keep_dir
tree=$keep/files/tree
[ -d "$tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
umask 022
mkdir -p "$keep/old-files"
(cd "$tree" && find . ! -type d) | awk -v own=".$data/server/" '
	index($0, own "tls/") == 1 || index($0, own "cred/") == 1 || index($0, own "db/") == 1 { next }
	!/^\.(\/usr)?\/lib\// { print substr($0, 2) }
' >"$keep/to-put" || give_up restore_disk_full "cannot write to $keep"
while IFS= read -r path; do
	if [ -n "${only_missing:-}" ] && [ -d "$keep/old/member" ] && [ -s "$path" ] && [ "$path" != "$data/server/token" ]; then
		continue
	fi
	# The installer's unit would override a package's, although the package has put the program elsewhere.
	case $path in /usr/local/lib/systemd/system/*.service) [ -x "$(program_of "$tree$path")" ] || continue ;; esac
	mkdir -p "${path%/*}"
	put_file "$tree$path" "$path" "$keep/old-files$path"
done <"$keep/to-put"
files=$(wc -l <"$keep/to-put")
rm -f "$keep/to-put"
# Reload the unit, and enable it so that it survives a reboot.
output=$({ systemctl daemon-reload && { systemctl is-enabled --quiet "$unit" || systemctl enable "$unit"; }; } 2>&1) ||
	stopped_by restore_unit_failed "systemctl enable $unit" "$output"
result "{\"files\":$((files)),\"kept\":$(($(find "$keep/old-files" ! -type d | wc -l)))}"
