# shellcheck shell=sh disable=SC2016,SC2034,SC2154 # the caller sets the variables
# Write the manifest of a new control-plane Machine with the old one's labels and spec. Everything instance-specific
# (status, annotations, finalizers, uid, providerID, ...) is omitted.
# Variables: keep, machine, new_machine, limit_s.
need_keep
oc_get_with_retry "$MACHINE_KIND" "$machine" -n openshift-machine-api --ignore-not-found -o json
old=$output
[ -n "$old" ] || give_up openshift_machine_unknown "the Machine $machine no longer exists"
# oc prints one key per line, indented by four spaces per level. Strings contain no raw line breaks.
part() { # INDENT KEY: print the lines of an object
	printf '%s\n' "$old" | awk -v head="$1\"$2\": {" -v end="$1}" '
		$0 == head "}" || $0 == head "}," { print head "}"; exit }
		$0 == head { on = 1 }
		on && ($0 == end || $0 == end ",") { print end; exit }
		on'
}
version=$(printf '%s\n' "$old" | sed -n 's/^    "apiVersion": "\([a-z0-9./]*\)",*$/\1/p')
labels=$(part '        ' labels) spec=$(part '    ' spec)
case $version:$spec in
machine.openshift.io/*:*'"providerSpec": {'*) ;;
*) give_up openshift_machine_unreadable "$machine has no providerSpec in the expected place: $(printf '%s' "$old" | head -c 300)" ;;
esac
# Drop the trailing commas that omitted keys leave behind.
last_commas='NR > 1 { if ($0 ~ /^ *[]}]/) sub(/,$/, "", line); print line } { line = $0 } END { print line }'
{
	printf '{\n    "apiVersion": "%s",\n    "kind": "Machine",\n    "metadata": {\n' "$version"
	printf '        "name": "%s",\n        "namespace": "openshift-machine-api",\n' "$new_machine"
	printf '%s\n    },\n' "$labels"
	printf '%s\n}\n' "$spec" | grep -v '^        "providerID": '
} | sed '/^$/d' | awk "$last_commas" >"$keep/machine.json.new" || stopped_by restore_disk_full "cannot write to $keep" ""
mv "$keep/machine.json.new" "$keep/machine.json" || stopped_by restore_disk_full "cannot write to $keep" ""
sync
result "{\"machine\":\"$new_machine\",\"kept\":\"$keep/machine.json\"}"
