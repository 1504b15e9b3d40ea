# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Check that this server can be restored, and that the server token matches the snapshot if it was downloaded here.
# Read-only.
# Variables: product, data, keep, data_dir, unit, release (the backup's, such as "v1.31.3+k3s1"), new (1 on new
# servers), joins (1 on a new server that must join the first one), sqlite (1 for an SQLite backup), own_token (1 if
# the backup has no secrets bundle), addresses (optional: the host's own, to compare with its configuration).
has_join_url() { # whether the backed-up config file, service arguments or environment specify a server to join
	tree=$keep/files/tree
	grep -qsE "(^|[^A-Za-z0-9_-])server[\"']?[[:space:]]*:[[:space:]]*[\"']?https?:" \
		"$tree/etc/rancher/$product/config.yaml" "$tree/etc/rancher/$product/config.yaml.d"/* ||
		grep -rqsE -e "--server([\"' =]|\$)|_URL=[\"']?https?:" "$tree/etc/systemd" "$tree/etc/default" "$tree/etc/sysconfig" \
			"$tree/usr/local/lib/systemd" "$tree/usr/lib/systemd"
}
minor_of() { # RELEASE
	printf '%s\n' "$1" | sed -n 's/^v\{0,1\}[0-9]*\.\([0-9]*\)\..*/\1/p'
}
command -v "$product" >/dev/null ||
	give_up server_program_missing "$product is not installed; install $release without starting it"
installed_release=$("$product" --version 2>/dev/null | sed -n 's/.* \(v[0-9][^ ]*\).*/\1/p' | head -n 1)
min_minor=$(minor_of "$release")
[ "$(minor_of "$installed_release")" -ge "${min_minor:-0}" ] 2>/dev/null ||
	give_up server_release_older "the backup is from $release, which is too new for ${installed_release:-this $product}"
if [ -n "${sqlite:-}" ]; then
	keep_dir
elif [ -e "$data_dir" ] || [ -L "$data_dir" ]; then
	! apart "$data_dir" || give_up restore_layout_unsupported "$data_dir is a mount point or a link, and $product has to rename \
it. Stop $unit, make it a plain folder with the same content, and mount or link ${data_dir%/*} instead"
	check_data_layout
fi
service_binary=$(program_of "$keep/files/tree/etc/systemd/system/$unit.service")
[ -z "$new$service_binary" ] || [ -z "$service_binary" ] || [ -x "$service_binary" ] ||
	give_up server_program_missing "the backed-up service runs $service_binary, which does not exist"
if [ -n "${addresses:-}" ]; then
	foreign=$(bound_addresses | awk -v own=" $addresses " '!index(own, " " $2 " ") { print; exit }')
	[ -z "$foreign" ] || give_up server_address_missing "the configuration sets $foreign, but this server has $addresses"
fi
[ -z "${joins:-}" ] || has_join_url || give_up server_joins "this server's configuration in the backup names \
no server to join, so this server initialized the cluster"
if [ -n "${own_token:-}" ]; then
	token_matches_snapshot "$data/server/token" "$keep/snapshot.db" || give_up snapshot_token_unfit \
		"the backup has no server token, and is not encrypted with the one in $data/server/token"
elif [ -f "$keep/snapshot.db" ]; then
	brought=$(token_hash "$(brought_token)") ||
		give_up server_token_missing "the secrets bundle has no $data/server/token, so the snapshot cannot be decrypted"
	if ! token_matches_snapshot "$(server_token)" "$keep/snapshot.db"; then
		token_matches_snapshot "$(brought_token)" "$keep/snapshot.db" || give_up snapshot_token_unfit \
			"the snapshot is not encrypted with the server token in the secrets bundle (hash $brought)"
		give_up server_token_unfit "$data/server/token has the hash $(token_hash "$(server_token)"), but the snapshot needs $brought, \
the hash of the token before it was rotated. Take a backup first, because none works until the restore has ended. \
Then configure the old token on all servers, write it to this file, and start a new run"
	fi
fi
result '{"ready":true}'
