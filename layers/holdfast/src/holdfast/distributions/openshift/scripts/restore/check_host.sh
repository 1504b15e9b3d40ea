# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Check that this host is ready for a restore: root access, etcd run by kubelet, a responding runtime, the vendor's
# scripts, and no stray files in the data directory, which would make cluster-restore.sh fail after etcd has
# stopped. Read-only.
# Variables: data_dir (empty unless cluster-restore.sh will run on this host), scripts (names).
[ "$(id -u)" = 0 ] || give_up node_not_root "commands do not run as root"
refuse_pacemaker
output=$(crictl ps -q 2>&1) || stopped_by restore_runtime_silent "crictl ps" "$output"
for each in $scripts; do
	[ -x "$vendor_bin/$each" ] || give_up openshift_script_missing "$vendor_bin/$each does not exist"
done
strays=""
[ -z "$data_dir" ] || strays=$(stray_files | tr '\n' ' ')
[ -z "$strays" ] || give_up openshift_data_stray "$data_dir has stray files: $strays"
result "{\"containers\":$(printf '%s\n' "$output" | grep -c .)}"
