# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Put this machine's own keys and certificates into the unpacked bundle, and name what still refers to the old machines.
# Lists are separated by spaces. `own` is empty if the machine keeps its name and address.
# Variables: keep, data_dir, own (OLD=NEW), former, old_name, node_name, pairs (lines "CERTIFICATE KEY [HOST]"),
# authorities, borrowed_keys (which the old machine did not have), kubelet_folder (or empty), kubelet_certificate,
# kubelet_files, other_pods (lines "MANIFEST MOUNT").
true # library: edits
true # library: signing
true # library: identity
true # library: leftovers
adapt_bundle() {
	while read -r named_certificate named_key host; do
		[ -z "$named_key" ] || reissue "$named_certificate" "$named_key" "$host" </dev/null
	done <<END
$pairs
END
	file=$(in_tree /etc/kubernetes/kubelet.conf)
	[ -z "$kubelet_folder" ] || issue_kubelet_pair "$kubelet_certificate" "$kubelet_folder"
	while read -r manifest mounts; do
		[ -z "$manifest" ] || check_pod_needs "$(in_tree "$manifest")" "$mounts" </dev/null
	done <<END
$other_pods
END
}
adapt_once
