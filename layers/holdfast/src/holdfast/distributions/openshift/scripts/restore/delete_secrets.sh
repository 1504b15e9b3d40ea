# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Delete a removed member's secrets. If the node still exists, the operator recreates them under the same names. So
# record the original uids first, to keep a retry from deleting the new secrets.
# Variables: keep, secrets (names), limit_s.
need_keep
uid_of() { # SECRET: sets uid, "" when there is none
	oc_get_with_retry secret "$1" -n openshift-etcd --ignore-not-found -o 'jsonpath={.metadata.uid}'
	uid=$output
}
if [ ! -f "$keep/secrets" ]; then
	originals=""
	for name in $secrets; do
		uid_of "$name"
		originals="$originals${uid:+$name $uid
}"
	done
	{ printf "%s" "$originals" >"$keep/secrets.new" && mv "$keep/secrets.new" "$keep/secrets"; } ||
		give_up restore_disk_full "cannot write to $keep/secrets"
fi
deleted=""
while read -r name original_uid; do
	[ -n "$name" ] || continue
	uid_of "$name"
	if [ "$uid" = "$original_uid" ]; then
		wait_for oc_change delete secret "$name" -n openshift-etcd --ignore-not-found ||
			stopped_by openshift_api_silent "oc delete secret $name" "$output"
	fi
	deleted="$deleted${deleted:+,}\"$name\""
done <"$keep/secrets"
result "{\"deleted\":[$deleted]}"
