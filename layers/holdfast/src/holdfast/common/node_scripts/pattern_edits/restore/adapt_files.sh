# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Adapt the unpacked bundle to this machine and its new peers. Only $keep/files is changed, and each attempt starts from
# the bundle as it was. Lists are separated by spaces. `own` is empty if the machine keeps its name and address.
# Variables: keep, data_dir, own (OLD=NEW for this machine), successors (the same for all), former, api_address,
# addresses, old_name, node_name, old_member, member, old_peer_url, peer_urls, initial_cluster, api_url, etcd_servers,
# manifests, unit_files, kubelet_files, authorities, borrowed_keys (which the old machine did not have).
true # library: signing
true # library: addresses
true # library: settings
true # library: identity
true # library: mounts
setting() { # NAME FILE
	settings read "$1" <"$2" | tail -n 1
}
adapt_kubeconfigs() { # sets $endpoint
	for path in "$(in_tree /etc/kubernetes)"/*.conf; do
		file=$(in_tree "${path#"$tree"}")
		server=$(kubeconfig_field "$file" server 2>/dev/null)
		[ -n "$server" ] || continue
		case ${path##*/} in
		*admin.conf) new=$(current_server "$server") ;;
		kubelet.conf | scheduler.conf | controller-manager.conf)
			[ -n "$own" ] || [ "$server" != "$api_url" ] || continue
			new=$(moved_url "$server" "$own" || current_server "$server")
			;;
		*) new=$(moved_url "$server" "$successors") || continue ;; # it may be a webhook's
		esac
		[ "${path##*/}" != admin.conf ] || { endpoint=$new && echo "$server" >"$bundle/old-endpoint"; }
		[ "$new" = "$server" ] || set_server "$file" "$server" "$new"
	done
}
adapt_control_plane() {
	for path in ${manifests:+"$(in_tree "$manifests")"/*} $unit_files; do
		file=$(in_tree "${path#"$tree"}")
		[ -f "$file" ] || continue
		if [ "$path" != "${path#"$tree"}" ] && ! grep -qE -e '--(etcd-servers|initial-advertise-peer-urls|authentication-kubeconfig)' "$file"; then
			check_pod_needs "$file" "$(host_paths "$file" | awk '$2 ~ /^\/etc\// { print $2 }')"
			continue
		fi
		if [ "$path" = "${path#"$tree"}" ] || grep -qF -e "$old_peer_url" "$file"; then
			rewrite "$file" settings control-plane
		else # the members of an etcd for events keep their names
			(old_member="" && rewrite "$file" settings control-plane) || exit 1
		fi
		cat "$file" >>"$work/settings"
		! grep -qE -e '^ *- *--force-new-cluster' "$file" || { # left from a rescue, it would drop the other members
			rewrite "$file" sed '/^ *- *--force-new-cluster/d'
			warn "$(uname -n): --force-new-cluster was removed from ${path#"$tree"}"
		}
		if grep -q -e --etcd-servers "$file"; then
			[ -z "$own$api_address" ] || reissue_named "$file" tls-cert-file tls-private-key-file "$(url_host "${api_address:-$endpoint}")"
		elif [ -n "$own" ]; then
			reissue_named "$file" cert-file key-file
			reissue_named "$file" peer-cert-file peer-key-file
		fi
	done
	[ -n "$own" ] || return 0
	require_setting name "$member"
	require_setting initial-advertise-peer-urls "$peer_urls"
	require_setting advertise-address "$(url_host "$api_url")"
}
reissue_named() { # FILE CERTIFICATE-SETTING KEY-SETTING [HOST]
	named=$(setting "$2" "$1")
	[ -z "$named" ] || reissue "$named" "$(setting "$3" "$1")" "${4:-}"
}
require_setting() { # NAME VALUE
	[ -z "$2" ] || settings read "$1" <"$work/settings" | grep -qxF -- "$2" ||
		give_up restore_layout_unsupported "cannot set $1 to $2: the backup's files do not have it as a literal value"
}
adapt_kubelet() {
	provider_id=$(cat "${root:-}/var/lib/kubelet/kubeadm-flags.env" "${root:-}/etc/default/kubelet" "${root:-}/etc/sysconfig/kubelet" \
		2>/dev/null | settings read provider-id | tail -n 1)
	has_name=""
	for path in $(cd "$tree" && find . -type f -path '*kubelet*' ! -name '*.pem' ! -name '*.crt' ! -name '*.key'); do
		file=$tree/$path
		old_id=$(setting provider-id "$file")$(setting providerid "$file")
		[ -z "$old_id" ] || [ "$old_id" != "$provider_id" ] || provider_id="" # the disk is a clone
		[ -z "$old_id" ] || [ -n "$provider_id" ] ||
			warn "$(uname -n): the old machine's provider id was cleared in ${path#.}. Set this one's, and restart kubelet"
		has_name=$has_name$(setting hostname-override "$file")
		rewrite "$file" settings kubelet
	done
	file=$(in_tree /var/lib/kubelet/kubeadm-flags.env)
	if [ -z "$has_name" ] && [ -f "$file" ] && [ "$node_name" != "$(uname -n | tr '[:upper:]' '[:lower:]')" ]; then
		rewrite "$file" sed "s/^KUBELET_KUBEADM_ARGS=\"/&--hostname-override=$node_name /"
	fi
	file=$(in_tree /etc/kubernetes/kubelet.conf)
	[ ! -f "$file" ] || issue_for_kubelet "$file"
}
issue_for_kubelet() { # KUBECONFIG
	file=$1 folder=/var/lib/kubelet/pki
	named=$(kubeconfig_field "$file" client-certificate)
	case $named in */kubelet-client-current.pem) folder=${named%/*} ;; esac
	issue_kubelet_pair "$named" "$folder"
	rewrite "$file" sed -E -e "s/system:node:$(as_pattern "$old_name")/system:node:$node_name/g" \
		-e "s#^([[:space:]]*client-(certificate|key))(-data)?:.*#\\1: $folder/kubelet-client-current.pem#"
}
adapt_bundle() {
	endpoint=""
	: >"$work/settings"
	adapt_kubeconfigs
	adapt_control_plane
	[ -z "$own" ] || adapt_kubelet
}
adapt_once
