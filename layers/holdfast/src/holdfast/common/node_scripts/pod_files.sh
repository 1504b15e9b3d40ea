# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Find the files that the static pods need to start, for a secrets bundle. Needs common.sh.
# Variables: manifests (a folder), paths (lines: what the bundle has anyway), mounts (lines "TYPE PATH"), audit_log
# (a file name). Without the last two, it also needs pattern_edits/mounts.sh.
true # library: logs
MAX_MOUNTED_KIB=32768 MAX_MOUNTED_FILES=1000

is_the_machines() { # PATH: whether it belongs to the system, which a new machine has, or to this one machine
	case ${1#"${root:-}"}/ in
	/usr/local/etc/?*) return 1 ;;
	/proc/* | /sys/* | /dev/* | /run/* | /var/run/* | /tmp/* | /usr/* | /lib*/* | /bin/* | /sbin/* | /boot/* | */bin/) ;;
	/etc/ | /var/ | /var/lib/ | /opt/ | /home/ | /root/ | /etc/ssh/* | /etc/cni/*) ;;
	/var/lib/kubelet/* | /var/lib/container* | /var/lib/docker/* | /var/lib/holdfast* | /var/lib/cloud/*) ;;
	/etc/hosts/ | /etc/hostname/ | /etc/resolv.conf/ | /etc/nsswitch.conf/ | /etc/machine-id/ | /etc/*-release/) ;;
	/etc/localtime/ | /etc/timezone/ | /etc/passwd/ | /etc/shadow/ | /etc/group/) ;;
	/etc/ssl/ | /etc/ssl/certs/ | /etc/ssl/cert.pem/ | /etc/pki/ | /etc/pki/tls/ | /etc/pki/tls/certs/) ;;
	*/ca-certificates* | */ca-trust/* | /etc/ssl/*ca-bundle* | /etc/pki/tls/*ca-bundle* | /etc/pki/tls/cert.pem/) ;;
	*) return 1 ;;
	esac
}

settings_below() { # PATH: print its files, without logs, sockets, etcd's data, and what kubeadm and Holdfast put aside
	find "$1" -xdev \( -name member -o -name '*holdfast-*' -o -name 'kubeadm-backup-*' -o -name '*.log' -o -name '*.log.*' \
		-o -name "${audit_log:-/}*" \) -prune -o \( -type f -o -type l \) -print 2>/dev/null | head -n $((MAX_MOUNTED_FILES + 1))
}

add_mounted() { # PATH: append it to work/mounted, or those of its files that belong there and fit
	settings_below "$1" >work/below
	[ -s work/below ] || return 0
	if [ "$(wc -l <work/below)" -gt $MAX_MOUNTED_FILES ]; then
		echo "$1" >>work/omitted
		return
	fi
	tr '\n' '\0' <work/below | xargs -0 stat -Lc '%s %n' 2>/dev/null | sort -n >work/sizes
	: >work/fitting
	while read -r bytes file; do
		kib=$((bytes / 1024 + 1))
		[ $((mounted_kib + kib)) -le $MAX_MOUNTED_KIB ] || { echo "$file" >>work/omitted && continue; }
		mounted_kib=$((mounted_kib + kib))
		echo "$file" >>work/fitting
	done <work/sizes
	# A whole folder keeps its owner and mode.
	if [ "$(find "$1" ! -type d | wc -l)" -eq "$(wc -l <work/fitting)" ]; then echo "$1"; else cat work/fitting; fi >>work/mounted
}

named_files() { # print the certificates and settings that the bundle's configuration files name
	{ printf '%s\n' "$paths" && cat work/mounted; } | tr '\n' '\0' |
		xargs -0 grep -rhsoE "[[:space:]\"'=]/[A-Za-z0-9_./-]+\.(crt|key|pem|ya?ml|json|conf|kubeconfig)" | cut -c 2- | sort -u
}

is_bundled() { # PATH
	for each in $paths; do case $1/ in "$each"/*) return 0 ;; esac; done
	return 1
}

find_pod_files() { # write work/mounted
	: >work/mounted
	mounted_kib=0
	audit_log=${audit_log-$(audit_log_name "$manifests"/*)}
	for mount in $(printf '%s\n' "${mounts-$(host_paths "$manifests"/*)}" | cut -d ' ' -f 2 | sort -u); do
		if is_bundled "$mount" || is_the_machines "$mount" || is_log "$mount" || [ -d "$mount/member" ]; then continue; fi
		if [ -L "$mount" ] && [ -d "$mount" ]; then add_mounted "$mount/"; else add_mounted "$mount"; fi
	done
	# Whatever else a pod can read is in a system folder. kubelet's own files can be anywhere in /etc.
	for file in $(named_files); do
		case ${file#"${root:-}"} in /etc/*) ;; *) continue ;; esac
		[ ! -f "$file" ] || is_bundled "$file" || is_the_machines "$file" || add_mounted "$file"
	done
	[ ! -s work/omitted ] || warn "the secrets bundle takes $((MAX_MOUNTED_KIB / 1024)) MiB of mounted files, and \
$MAX_MOUNTED_FILES from one folder, so a new machine would lack: $(sort -u work/omitted | tr '\n' ' ')"
}
