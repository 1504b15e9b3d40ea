# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Edit etcd's manifest in $aside so that the member joins the existing cluster. The original manifest is kept.
# Variables: keep, data_dir, aside, initial_cluster.
make_keep
manifest=$(grep -l -e '--initial-advertise-peer-urls' "$aside"/* 2>/dev/null | head -n 1)
for each in "$aside"/*; do # one of them may be that of the etcd for events
	url=$(sed -n "s/^[^#]*--initial-advertise-peer-urls=\([^\"'[:space:]]*\).*/\1/p" "$each" 2>/dev/null)
	case $initial_cluster, in *"=${url%%,*},"*) manifest=$each && break ;; esac
done
[ -n "$manifest" ] || give_up restore_manifest_missing "no etcd manifest in $aside"
# Each flag is either a line of a block list, or an item of a list in brackets, whose commas must stay in place.
changed=$(awk -v urls="$initial_cluster" '
	function find(flag) { return $0 !~ /^ *(#|- +["\047]?--)/ && match($0, "[\"\047]" flag "=[^\"\047 ]*[\"\047]|" flag "=[^], \"\047]*[],]") }
	function set(flag, value, item) {
		item = "\"" flag "=" value "\""
		if (NR == FNR) { if (find(flag)) has[flag] }
		else if (find(flag)) $0 = substr($0, 1, RSTART - 1) item substr($0, RSTART + RLENGTH - (substr($0, RSTART, 1) == "-"))
		else if (!(flag in has) && find(anchor)) $0 = substr($0, 1, RSTART - 1) item ", " substr($0, RSTART)
	}
	BEGIN { anchor = "--initial-advertise-peer-urls" }
	/^[^#]*(command|args)["\047]? *: *\[/ { in_brackets = 1 }
	in_brackets { set("--initial-cluster", urls); set("--initial-cluster-state", "existing") }
	NR == FNR || /^ *- *["\047]?--initial-cluster(-state)?=/ { next }
	$0 ~ "^ *- *[\"\047]?" anchor "=" {
		before = quote = substr($0, 1, index($0, "--") - 1)
		gsub(/[- ]/, "", quote)
		print before "--initial-cluster=" urls quote
		print before "--initial-cluster-state=existing" quote
	}
	{ print }' "$manifest" "$manifest")
case $changed in
*"--initial-cluster=$initial_cluster"*--initial-cluster-state=existing* | *state=existing*"--initial-cluster=$initial_cluster"*) ;;
*) give_up restore_manifest_unreadable "$manifest does not have each of etcd's flags as an item of a list" ;;
esac
was_changed=false
if [ "$changed" != "$(cat "$manifest")" ]; then
	[ -f "$keep/${manifest##*/}" ] || cp -p "$manifest" "$keep/${manifest##*/}" || give_up restore_disk_full "cannot write to $keep"
	next=$aside/.holdfast.new # not in $keep: a file inherits the SELinux label of the folder it is created in
	{ cp -p "$manifest" "$next" && printf '%s\n' "$changed" >"$next" && mv -f "$next" "$manifest"; } ||
		give_up restore_disk_full "cannot write to $manifest"
	was_changed=true
fi
result "{\"changed\":$was_changed}"
