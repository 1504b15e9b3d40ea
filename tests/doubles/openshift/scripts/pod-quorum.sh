# shellcheck shell=sh disable=SC2154 # the pod's environment has the variables; pod-serve.sh is prepended
if [ ! -d /var/lib/etcd/member ]; then
	echo "there is no data to start from"
	exit 1
fi
index=$(highest_index /var/lib/etcd/revision.json)
bump=1000000000
[ -z "$index" ] || bump=$((index / 5))
echo "starting a new single-member cluster, bumping the revision by $bump"
if ! etcd --help 2>&1 | grep -q -e --force-new-cluster-bump-amount; then
	echo "this etcd does not support revision bumps"
	bump=""
fi
serve --force-new-cluster ${bump:+"--force-new-cluster-bump-amount=$bump"}
