# shellcheck shell=sh disable=SC2154 # frames.sh comes before this script, a survey after it
# Shared survey functions. `root` may be set to where the node's file system is mounted. The survey sets tool_names,
# kubelet (its arguments), kubeconfig, client_files and `there` (the existing paths, as printed by kind_of).
root=${root:-}

about_host() {
	read_file "$root/proc/sys/kernel/random/boot_id"
	names=$(uname -nm) version=$(last_within 5 kubelet --version 2>/dev/null)
	echo "hostname=${names% *}"
	echo "boot_id=${content%"$LINE"}"
	echo "machine=${names##* }"
	echo "now=$(date +%s)"
	echo "uid=$(id -u)"
	echo "kubelet_version=${version%%"$LINE"*}"
	printf addresses=
	host_addresses
	echo
}

host_addresses() { # print the host's IP addresses, except those of container networks and Services
	[ -n "$root" ] || last_within 5 ip -o addr show scope global 2>/dev/null | awk '
		$2 ~ /^(docker|br-[0-9a-f]+$|virbr|cni|flannel|cali|cilium|tunl|vxlan|weave|kube-|nodelocaldns|ovn-k8s)/ || / temporary / { next }
		{ sub(/\/.*/, "", $4); printf "%s ", $4 }
	'
}

# shellcheck disable=SC2016 # expanded by the inner shell
VERSIONS='for tool; do
	printf "\n== %s=" "$tool"
	case $tool in
	openssl | etcdctl) "$tool" version ;;
	kubectl) kubectl version --client ;;
	*) "$tool" --version ;;
	esac
done'

tools() { # print "TOOL=VERSION" for the installed ones. None of them may read input or contact a server
	set --
	for tool in $tool_names; do ! command -v "$tool" >/dev/null || set -- "$@" "$tool"; done
	versions=$(last_within 10 sh -c "$VERSIONS" sh "$@" </dev/null 2>/dev/null)
	for tool in "$@"; do
		with_lines "$versions" first_after "== $tool="
		printf '%s=%s\n' "$tool" "$value"
	done
}

kubelet_flags() { # print only these flags, because others may contain a token
	for name in pod-manifest-path config config-dir hostname-override cloud-provider; do
		with_lines "$kubelet" find_flag $name
		[ -z "$value" ] || echo "--$name=$value"
	done
}

kubelet_client() { # print the certificate and key paths in kubelet's kubeconfig, and their symlink targets
	with_lines "$(kubeconfig_field "$root$kubeconfig" 'client-certificate client-key')" with_targets
}

with_targets() { # PATH...: print the absolute ones once each, and what they link to
	[ "${1:-}" != "${2:-}" ] || set -- "${1:-}"
	for path in "$@"; do
		case $path in /*) echo "$path" ;; *) continue ;; esac
		[ -L "$root$path" ] || continue
		target=$(readlink "$root$path")
		case $target in /*) echo "$target" ;; *) echo "${path%/*}/$target" ;; esac
	done
}

kubelet_certificate() { # print kubelet's first complete certificate, which contains the node name
	blocks=$(with_lines "$client_files$LINE$kubeconfig" below_root public_certificates)
	blocks=${blocks#*"$LINE"}
	[ -z "$blocks" ] || printf '%s-----END CERTIFICATE-----\n' "${blocks%%-----END*}"
}

below_root() { # COMMAND PATH...: run it with the paths below $root
	call=$1
	shift
	for path in "$@"; do
		shift
		set -- "$@" "$root$path"
	done
	"$call" "$@"
}

with_existing() { # f|d COMMAND: run it with the files or the folders of $there, below $root
	set -- "$1" "$2" "$there$LINE"
	chosen=""
	while [ -n "$3" ]; do
		path=${3%%"$LINE"*}
		case $path in "$1 "*) path=${path#? } && chosen=$chosen${path%% *}$LINE ;; esac
		set -- "$1" "$2" "${3#*"$LINE"}"
	done
	with_lines "$chosen" below_root "$2"
}

kind_of() { # PATH: print "f PATH" or "d PATH", with " -> TARGET" for a link
	if [ -f "$root$1" ]; then kind=f; elif [ -d "$root$1" ]; then kind=d; else return; fi
	case $1 in *' '* | /dev/* | /proc/* | /sys/* | /) return ;; esac
	if [ -L "$root$1" ]; then echo "$kind $1 -> $(readlink -f "$root$1")"; else echo "$kind $1"; fi
}

disk() { # LABEL PATH: print the label and df's line for the path
	usage=$(last_within 5 df -Pk "$2" 2>/dev/null)
	echo "$1 ${usage##*"$LINE"}"
}

disks() { # print "PATH DF-LINE" for the work directory and each possible data directory
	work=$root/var/lib/holdfast
	[ -d "$work" ] || work=$root/var/lib
	with_existing d disks_of
}

disks_of() { # FOLDER...: df prints a line for each, in their order. One that fails or hangs must not hide the others
	if ! rest=$(last_within 5 df -Pk "$work" "$@" 2>/dev/null); then
		disk work "$work"
		for path in "$@"; do disk "${path#"$root"}" "$path"; done
		return
	fi
	for path in "${root}work" "$@"; do
		rest=${rest#*"$LINE"}
		echo "${path#"$root"} ${rest%%"$LINE"*}"
	done
}

expiries() { # print "PATH notAfter=DATE" for the certificates and kubeconfigs among the paths, if with_expiries is set
	[ -z "${with_expiries:-}" ] || with_existing f expiries_of
}

expiries_of() { # FILE...
	for path in "$@"; do
		shift
		case $path in *key.pem) ;; *.crt | *.pem | *.conf) set -- "$@" "$path" ;; esac
	done
	end_dates "$@"
}

own_snapshots() { # FOLDER: print "SIZE MTIME PATH" for the newest files, except partial ones and Holdfast's
	stat -c '%f %s %Y %n' "$root$1"/* 2>/dev/null | sed -n "s|^8... \([0-9]* [0-9]*\) $root/|\1 /|p" |
		grep -v -e '\.part$' -e '\.tmp$' -e '/holdfast-[^/]*$' | sort -k 2nr | head -n 20
}

key_service() { # print only the KMS plugin sockets in the encryption configuration
	with_existing f encryption_configurations
	with_lines "$configurations" key_sockets
}

encryption_configurations() { # FILE...: set $configurations
	configurations=$(grep -ls '^kind:[[:space:]]*EncryptionConfig' /dev/null "$@")
}

key_sockets() { # FILE...
	[ $# -eq 0 ] || sed -n "s|.*endpoint[\"']\{0,1\}:[[:space:]]*[\"']\{0,1\}\(unix:[^\"'[:space:],}]*\).*|\1|p" "$@"
}

# Print the names of the control plane's processes, and "SIZE:MTIME PATH" for its configuration files. A hash would let a
# reader guess a password in such a file.
inventory() {
	grep -shxE 'etcd|kubelet|kube-(apiserver|controller|scheduler)' "$root"/proc/[0-9]*/comm
	if [ -z "$root" ]; then with_existing f file_stamps; else with_existing f file_stamps | sed "s| $root/| /|"; fi
}

file_stamps() { # FILE...
	for path in "$@"; do
		shift
		case ${path#"$root"} in
		/var/log/* | *.log | */server/db/* | */kubelet-client-[0-9]*) ;; # these change on their own
		*) set -- "$@" "$path" ;;
		esac
	done
	for path in /etc/containerd/config.toml /etc/crio/crio.conf /etc/docker/daemon.json /etc/fstab /etc/hosts \
		/var/lib/kubelet/pki/kubelet.crt /var/lib/kubelet/pki/kubelet.key; do
		set -- "$@" "$root$path"
	done
	stat -Lc '%s:%Y %n' "$root${manifests:-/nowhere}"/* "$@" 2>/dev/null
	# DHCP clients and network plugins rewrite these at every start, so only their sizes count.
	stat -Lc '%s:0 %n' "$root/etc/resolv.conf" "$root"/etc/cni/net.d/*.conf* 2>/dev/null
}
