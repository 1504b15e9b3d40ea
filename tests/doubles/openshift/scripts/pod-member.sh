# shellcheck shell=sh disable=SC2154 # the pod's environment has the variables; pod-serve.sh is prepended
# A member with data keeps it, unless the others do not list it as a started member: then the data is archived [inf]. A
# member without data waits until it has been added.
list=$(env ETCDCTL_ENDPOINTS="$OTHERS" etcdctl --command-timeout=3s member list 2>/dev/null)
own_member_line=$(printf '%s\n' "$list" | grep -F " $PEER," || true)
if [ -d /var/lib/etcd/member ] && [ -n "$list" ]; then
	case $own_member_line in
	*", started, "*) ;;
	*)
		echo "archiving the data, which belongs to no member of this cluster"
		mv /var/lib/etcd/member "/var/lib/etcd/member-removed-archive-$(date +%Y-%m-%d-%H%M%S)"
		;;
	esac
fi
if [ -d /var/lib/etcd/member ]; then serve; fi
case $own_member_line in
*", unstarted, "*)
	initial=$(printf '%s\n' "$list" | awk -F ', ' '$2 == "started" { printf "%s=%s,", $3, $4 }')
	serve "--initial-cluster=$initial$MEMBER=$PEER" --initial-cluster-state=existing
	;;
esac
echo "no unstarted member has this address"
sleep 0.5
exit 1
