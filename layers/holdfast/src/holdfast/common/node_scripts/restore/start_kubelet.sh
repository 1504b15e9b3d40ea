# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Start kubelet with the restored files. Enable it at boot, along with the runtimes that were enabled at the time of the
# backup. Warn about missing kubelet files, which older Holdfast releases did not back up.
# Variables: boot_units (lines), limit_s. With manifests (the static pod folder), prepare its mounts (lines "TYPE PATH").
# With starts_events, a second etcd that has no data starts as a new cluster.
true # library: mounts
true # library: events
true # library: logs
kubelet_dir=${kubelet_dir:-/var/lib/kubelet} warnings=""
warn_missing() { # PATH DETAILS
	text=$(printf '%s' "$(uname -n): the backup has no $1: $2" | tr -c '\40-\176' ' ' | sed 's/["\\]/\\&/g')
	warnings="$warnings${warnings:+,}\"$text\""
}
kubelet_flags() { # print the flags from kubeadm, the packaged defaults, and the unit
	cat "$kubelet_dir/kubeadm-flags.env" /etc/default/kubelet /etc/sysconfig/kubelet
	systemctl cat kubelet
}
flags=$(kubelet_flags 2>/dev/null | grep -v '^[[:space:]]*#')
drop_ins=$(printf '%s\n' "$flags" | sed -n "s/.*--config-dir[= ][\"']*\(\/[^\"' ]*\).*/\1/p" | tail -n 1)
if [ -n "$drop_ins" ] && [ ! -d "$drop_ins" ]; then # kubelet does not start without this folder
	output=$(mkdir -p "$drop_ins" 2>&1) || stopped_by restore_tool_failed "creating $drop_ins" "$output"
	warn_missing "$drop_ins" "kubelet runs without its drop-in files; add them, then run: systemctl restart kubelet"
fi
socket=$(sed -n "s/^containerRuntimeEndpoint:[[:space:]]*[\"']*\([^\"'[:space:]]*\).*/\1/p" "$kubelet_dir/config.yaml" 2>/dev/null)
instance=$kubelet_dir/instance-config.yaml
case $flags in *--container-runtime-endpoint*) socket="" ;; esac # kubeadm up to 1.33 uses the flag
[ -z "$socket" ] || [ -e "$instance" ] ||
	warn_missing "$instance" \
		"kubeadm cannot upgrade the node without it; to create it: echo 'containerRuntimeEndpoint: $socket' >$instance"
# kubeadm up to 1.34 writes this flag, which has no effect. kubelet 1.35 does not start with it.
minor=$(kubelet --version 2>/dev/null | sed -n 's/.* v1\.\([0-9]*\).*/\1/p')
if [ "${minor:-0}" -ge 35 ] && grep -qs -e --pod-infra-container-image= "$kubelet_dir/kubeadm-flags.env"; then
	output=$(sed -i 's/--pod-infra-container-image=[^ "]*//' "$kubelet_dir/kubeadm-flags.env" 2>&1) ||
		stopped_by restore_tool_failed "editing $kubelet_dir/kubeadm-flags.env" "$output"
fi
create_unbundled_mounts() { # kubelet starts no pod whose log or socket lacks its folder or file
	printf '%s\n' "${mounts-$(host_paths "$manifests"/* "${manifests%/*}"/holdfast-*/*)}" | while read -r type path; do
		[ ! -e "$path" ] || continue
		case $type in
		Directory) (umask 022 && mkdir -p "$path") ;;
		File*) ! is_log "$path" || { (umask 022 && mkdir -p "${path%/*}") && : >"$path"; } ;;
		esac
	done
}
[ -z "${manifests:-}" ] || create_unbundled_mounts
[ -z "${starts_events:-}" ] || start_events_empty
for unit in kubelet $boot_units; do
	[ "$(systemctl is-enabled "$unit" 2>/dev/null)" != disabled ] || output=$(systemctl enable "$unit" 2>&1) ||
		stopped_by kubelet_not_active "systemctl enable $unit" "$output"
done
restart_kubelet
result "{\"active\":true,\"warnings\":[$warnings]}"
