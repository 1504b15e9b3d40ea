# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Add rke's state file to the bundle. A restore onto new hosts needs its CAs, Secret encryption keys and cluster
# configuration. No host has the file, but rke keeps a copy in the cluster and in each of its snapshots. This script
# is loaded between common.sh and bundle.sh.
#
# Variables: api_url, api_ca, api_cert, api_key, snapshots (rke's snapshot folder), own_snapshot (the name of the rke
# snapshot being backed up, or empty).

from_cluster() { # KIND: print the state stored in an object of that kind
	escaped=$(printf '\001') quote=$(printf '\002')
	curl -q -sS -f -g -m 15 --noproxy '*' --cacert "$api_ca" --cert "$api_cert" --key "$api_key" \
		"$api_url/api/v1/namespaces/kube-system/$1/full-cluster-state" 2>work/why | tr -d '\n' |
		sed -n -e 's/\\\\/'"$escaped"'/g' -e 's/\\"/'"$quote"'/g' -e 's/.*"full-cluster-state": *"\([^"]*\)".*/\1/p' >work/value
	case $1 in
	secrets) from_base64 <work/value 2>/dev/null ;;
	# The value is itself JSON, so line breaks occur only between tokens and can become spaces.
	*) sed -e 's/\\[bfnrt]/ /g' -e 's/\\\//\//g' -e 's/'"$quote"'/"/g' -e 's/'"$escaped"'/\\/g' work/value ;;
	esac
	rm -f work/value
}

from_snapshot() { # FILE
	[ -f "$1" ] && unzip -p "$1" '*.rkestate' 2>work/why
}

is_state() { # FILE
	grep -q '"desiredState"' "$1" && grep -q '"certificatesBundle"' "$1"
}

find_state() { # FILE: write the state to FILE. Older rke releases keep it in a ConfigMap instead of a Secret
	if [ -n "$own_snapshot" ]; then
		from_snapshot "$snapshots/$own_snapshot.zip" >"$1" && is_state "$1" && return
		warn "$own_snapshot.zip has no readable state file: the bundle has the cluster's current state file instead"
	fi
	for kind in secrets configmaps; do
		from_cluster $kind >"$1"
		! is_state "$1" || return 0
	done
	why=$(error_line work/why)
	# shellcheck disable=SC2012 # rke's names have no spaces
	newest=$(ls -t "$snapshots"/*.zip 2>/dev/null | head -n 1)
	from_snapshot "$newest" >"$1" && is_state "$1" || return 1
	warn "cannot get the state file from the cluster ($why): the bundle has the one from $newest"
}

make_files() {
	mkdir -p work/made/etc/kubernetes
	why=""
	find_state work/made/etc/kubernetes/cluster.rkestate && return
	rm -f work/made/etc/kubernetes/cluster.rkestate
	warn "cluster.rkestate is not in the secrets bundle, but rke needs it to restore onto new hosts: $why"
}
