# shellcheck shell=sh disable=SC2034 # the scripts appended to this one use the variables
# The settings of the k3s and rke2 stand-in, with the real precedence: arguments, then config.yaml.d and config.yaml,
# then the environment. A manually run command does not see the settings in the service's unit.
product=${0##*/} installation=/etc/k3s-stand-in flags=""

log() { # LEVEL TEXT
	echo "time=\"$(date -u +%Y-%m-%dT%H:%M:%SZ)\" level=$1 msg=\"$2\"" >&2
}

fatal() {
	log fatal "$1"
	exit 1
}

read_flags() { # ARGUMENTS: sets flags, as lines of YAML
	while [ $# -gt 0 ]; do
		case $1 in
		--*=*) flags="$flags
${1%%=*}: ${1#*=}" ;;
		--*) case ${2:---} in
			--*) flags="$flags
$1: true" ;;
			*) flags="$flags
$1: $2" && shift ;;
			esac ;;
		esac
		shift
	done
}

setting() { # NAME
	variable=$(printf '%s_%s' "$product" "$1" | tr 'a-z-' 'A-Z_')
	[ "$1" != server ] || variable=${variable%SERVER}URL
	{
		eval "printf '%s: %s\n' \"\$1\" \"\${$variable:-}\""
		cat "/etc/rancher/$product/config.yaml" "/etc/rancher/$product/config.yaml.d"/*.yaml 2>/dev/null
		printf '%s\n' "$flags" | sed 's/^--//'
	} | sed -n "s/^[[:space:]]*[\"']\{0,1\}$1[\"']\{0,1\}:[[:space:]]*//p" | tail -n 1 |
		sed -e 's/[[:space:],]*$//' -e "s/^[\"']//" -e "s/[\"']\$//"
}

etcd_setting() { # NAME: from the configuration that the server writes for its etcd
	sed -n "s/^$1: //p" "$installation/etcd"
}

etcdctl_at() { # URL ETCDCTL_ARGUMENTS
	url=$1
	shift
	GOMAXPROCS=1 /opt/etcd/etcdctl --endpoints "$url" --cacert "$installation/tls/server-ca.crt" \
		--cert "$installation/tls/client.crt" --key "$installation/tls/client.key" "$@"
}

local_etcdctl() { # ETCDCTL_ARGUMENTS
	etcdctl_at "$(etcd_setting listen-client-urls)" "$@"
}

password_of() { # TOKEN: a full token, or only its password
	case $1 in K10*::*:*) password=${1#*::} && printf '%s' "${password#*:}" ;; *) printf '%s' "$1" ;; esac
}

hash_of() { # TOKEN
	password_of "$1" | sha256sum | cut -c 1-12
}

minor=$(sed -n 's/^v1\.\([0-9]*\)\..*/\1/p' "$installation/release")
