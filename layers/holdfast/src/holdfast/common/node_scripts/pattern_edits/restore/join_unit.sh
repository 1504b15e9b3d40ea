# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Edit the settings of etcd's systemd unit so that the member joins the existing cluster. The original files are kept.
# Variables: keep, data_dir, initial_cluster, settings_file (the one that sets the peer URL), files (lines of paths).
make_keep
joining() { # FILE: print it without the old settings, and with the new ones in the syntax of the peer URL's setting
	awk -v urls="$initial_cluster" -v here="$([ "$1" != "$settings_file" ] || echo 1)" '
		BEGIN {
			setting = "(--initial-cluster(-state)?(=|[ \t]+)|ETCD_INITIAL_CLUSTER(_STATE)?=)"
			quote = "[\"\047]"; word = "[^ \t\"\047]+"
		}
		/^[ \t]*[#;]/ { print; next }
		/^[ \t]*ETCD_INITIAL_CLUSTER(_STATE)?=/ || /^initial-cluster(-state)?:/ { next }
		$0 ~ setting { # remove it in quotes, with its value in quotes, or without quotes
			gsub(quote setting word quote "[ \t]*", ""); gsub(setting quote word quote "[ \t]*", ""); gsub(setting word "[ \t]*", "")
			if ($0 ~ /^[ \t]*(Environment=|\\)$/) next # an empty Environment= would reset all variables
		}
		here && /^[ \t]*ETCD_INITIAL_ADVERTISE_PEER_URLS=/ && !continued {
			print "ETCD_INITIAL_CLUSTER=" urls "\nETCD_INITIAL_CLUSTER_STATE=existing"
			here = 0
		}
		here && /^initial-advertise-peer-urls:/ { print "initial-cluster: " urls "\ninitial-cluster-state: existing"; here = 0 }
		here && match($0, /["\047]?(--initial-advertise-peer-urls|ETCD_INITIAL_ADVERTISE_PEER_URLS=)/) {
			added = "--initial-cluster=" urls " --initial-cluster-state=existing "
			if (substr($0, RSTART, RLENGTH) ~ /ETCD/) added = "ETCD_INITIAL_CLUSTER=" urls " ETCD_INITIAL_CLUSTER_STATE=existing "
			if (substr($0, 1, RSTART) ~ /^[A-Z_]+=["\047]$/) RSTART++ # the quote opens a variable that holds all flags
			$0 = substr($0, 1, RSTART - 1) added substr($0, RSTART)
			here = 0
		}
		{ continued = /\\$/; print }
		END { exit here + 0 }' "$1"
}
joining "$settings_file" >/dev/null || give_up restore_manifest_unreadable "$settings_file does not set etcd's peer URL"
was_changed=false
for file in $files; do
	[ -f "$file" ] || continue
	changed=$(joining "$file")
	[ "$changed" != "$(cat "$file")" ] || continue
	original=$keep/settings$file
	[ -f "$original" ] || { mkdir -p "${original%/*}" && cp -p "$file" "$original"; } ||
		give_up restore_disk_full "cannot write to $keep"
	file=$(readlink -f "$file")
	next=${file%/*}/.holdfast.new
	output=$({ cp -p "$file" "$next" && printf '%s\n' "$changed" >"$next" && mv -f "$next" "$file"; } 2>&1) ||
		stopped_by restore_tool_failed "writing $file" "$output"
	[ -z "$(command -v restorecon)" ] || restorecon "$file"
	was_changed=true
done
reload_units
result "{\"changed\":$was_changed}"
