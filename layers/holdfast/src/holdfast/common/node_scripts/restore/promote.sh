# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Promote a learner once it has caught up.
# Variables: how (container, host), etcd_name, endpoint, ca, cert, key_file, name, limit_s.
member_id=""
need_voters
learner=$(printf '%s\n' "$members" | awk -F ', ' -v name="$name" '$3 == name { print $1, $6 }')
case $learner in
*' false') ;;
*)
	is_promoted() {
		count_voters || { output=$members && return 1; }
		# shellcheck disable=SC2046 # split into words on purpose
		set -- $(printf '%s\n' "$members" | awk -F ', ' -v name="$name" '$3 == name { print $1, $6 }')
		[ $# -eq 2 ] || { output="no started member is named $name" && return 1; }
		[ "$2" = true ] || return 0
		need_quorum $((healthy + 1)) $((voters + 1)) "with $name as a voter"
		output=$(ask_etcd member promote "$1")
	}
	wait_for is_promoted || stopped_by learner_not_promoted "$name was not promoted within $limit_s s" "$output"
	;;
esac
result '{"promoted":true}'
