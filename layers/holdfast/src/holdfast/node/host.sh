# shellcheck shell=sh disable=SC2154 # frames.sh comes before this script, a survey after it
# Shared survey functions. `root` may be set to where the node's file system is mounted. The survey sets tool_names,
# kubelet (its arguments), kubeconfig, client_files and `there` (the existing paths, as printed by kind_of).
root=${root:-}
LINE='
'

about_host() {
	echo "hostname=$(uname -n)"
	echo "boot_id=$(cat "$root/proc/sys/kernel/random/boot_id")"
	echo "machine=$(uname -m)"
	echo "now=$(date +%s)"
	echo "uid=$(id -u)"
	echo "kubelet_version=$(within 5 kubelet --version 2>/dev/null | head -n 1)"
	echo "addresses=$(host_addresses)"
}

host_addresses() { # print the host's IP addresses, except those of container networks and Services
	[ -n "$root" ] || within 5 ip -o addr show scope global 2>/dev/null | awk '
		$2 ~ /^(docker|br-[0-9a-f]+$|virbr|cni|flannel|cali|cilium|tunl|vxlan|weave|kube-|nodelocaldns|ovn-k8s)/ || / temporary / { next }
		{ sub(/\/.*/, "", $4); printf "%s ", $4 }
	'
}

version_of() { # TOOL: print its version, without letting it read input or contact a server
	case $1 in
	openssl | etcdctl) within 5 "$1" version ;;
	kubectl) within 5 kubectl version --client ;;
	*) within 5 "$1" --version ;;
	esac </dev/null 2>/dev/null | head -n 1
}

tools() {
	for tool in $tool_names; do
		command -v "$tool" >/dev/null && echo "$tool=$(version_of "$tool")"
	done
}

kubelet_flags() { # print only these flags, because others may contain a token
	for name in pod-manifest-path config config-dir hostname-override cloud-provider; do
		value=$(echo "$kubelet" | flag $name)
		[ -z "$value" ] || echo "--$name=$value"
	done
}

kubelet_client() { # print the certificate and key paths in kubelet's kubeconfig, and their symlink targets
	for field in client-certificate client-key; do kubeconfig_field "$root$kubeconfig" $field; done | grep ^/ | sort -u |
		while IFS= read -r path; do
			echo "$path"
			target=$(readlink "$root$path") || continue
			case $target in /*) echo "$target" ;; *) echo "${path%/*}/$target" ;; esac
		done
}

kubelet_certificate() { # print kubelet's first complete certificate, which contains the node name
	{
		printf '%s\n' "$client_files" | while IFS= read -r path; do [ ! -f "$root$path" ] || cat "$root$path"; done
		kubeconfig_field "$root$kubeconfig" client-certificate-data | base64 -d
	} 2>/dev/null | awk '
		/^-----BEGIN CERTIFICATE-----$/ { block = $0 "\n"; next }
		block != "" && /^-----END CERTIFICATE-----$/ { printf "%s%s\n", block, $0; exit }
		block != "" && /^[A-Za-z0-9+\/=]+$/ { block = block $0 "\n"; next }
		{ block = "" }
	'
}

kind_of() { # PATH: print "f PATH" or "d PATH", with " -> TARGET" for a link
	if [ -f "$root$1" ]; then kind=f; elif [ -d "$root$1" ]; then kind=d; else return; fi
	case $1 in *' '* | /dev/* | /proc/* | /sys/* | /) return ;; esac
	if [ -L "$root$1" ]; then echo "$kind $1 -> $(readlink -f "$root$1")"; else echo "$kind $1"; fi
}

disk() { # LABEL PATH: print the label and df's line for the path
	usage=$(within 5 df -Pk "$2" 2>/dev/null)
	echo "$1 ${usage##*"$LINE"}"
}

disks() { # print "PATH DF-LINE" for the work directory and each possible data directory
	work=$root/var/lib/holdfast
	[ -d "$work" ] || work=$root/var/lib
	disk work "$work"
	printf '%s\n' "$there" | while read -r kind path _; do [ "$kind" != d ] || disk "$path" "$root$path"; done
}

end_date() { # openssl would spend most of its time loading the system's CA bundle, which this does not need
	SSL_CERT_FILE=/dev/null openssl x509 -noout -enddate
}

expiries() { # print "PATH notAfter=DATE" for the certificates and kubeconfigs among the paths, if with_expiries is set
	[ -n "${with_expiries:-}" ] && command -v openssl >/dev/null || return 0
	printf '%s\n' "$there" | while read -r kind path _; do
		case $kind$path in
		f*key.pem) continue ;;
		f*.crt | f*.pem) date=$(deciding_certificate "$root$path" | end_date) ;;
		f*.conf) date=$(kubeconfig_field "$root$path" client-certificate-data | base64 -d | end_date) ;;
		*) continue ;;
		esac 2>/dev/null
		[ -z "$date" ] || echo "$path $date"
	done
}

own_snapshots() { # FOLDER: print "SIZE MTIME PATH" for the newest files, except partial ones and Holdfast's
	stat -c '%f %s %Y %n' "$root$1"/* 2>/dev/null | sed -n "s|^8... \([0-9]* [0-9]*\) $root/|\1 /|p" |
		grep -v -e '\.part$' -e '\.tmp$' -e '/holdfast-[^/]*$' | sort -k 2nr | head -n 20
}

key_service() { # print only the KMS plugin sockets in the encryption configuration
	printf '%s\n' "$there" | { # not a here-document, which needs space in /tmp
		set --
		while read -r kind path _; do [ "$kind" != f ] || set -- "$@" "$root$path"; done
		grep -ls '^kind:[[:space:]]*EncryptionConfig' /dev/null "$@"
	} | while IFS= read -r file; do
		sed -n "s|.*endpoint[\"']\{0,1\}:[[:space:]]*[\"']\{0,1\}\(unix:[^\"'[:space:],}]*\).*|\1|p" "$file"
	done
}

# Print the names of the control plane's processes, and "SIZE:MTIME PATH" for its configuration files. A hash would let a
# reader guess a password in such a file.
inventory() {
	grep -shxE 'etcd|kubelet|kube-(apiserver|controller|scheduler)' "$root"/proc/[0-9]*/comm
	{
		printf '%s\n' "$there"
		printf 'f %s\n' /etc/containerd/config.toml /etc/crio/crio.conf /etc/docker/daemon.json /etc/fstab /etc/hosts \
			/var/lib/kubelet/pki/kubelet.crt /var/lib/kubelet/pki/kubelet.key
	} | {
		set -- "$root${manifests:-/nowhere}"/*
		while read -r kind path _; do
			case $kind$path in
			f/var/log/* | f*.log | f*/server/db/* | f*/kubelet-client-[0-9]*) ;; # these change on their own
			f*) set -- "$@" "$root$path" ;;
			esac
		done
		stat -Lc '%s:%Y %n' "$@" 2>/dev/null
		# DHCP clients and network plugins rewrite these at every start, so only their sizes count.
		stat -Lc '%s:0 %n' "$root/etc/resolv.conf" "$root"/etc/cni/net.d/*.conf* 2>/dev/null
	} | sed "s| $root/| /|"
}
