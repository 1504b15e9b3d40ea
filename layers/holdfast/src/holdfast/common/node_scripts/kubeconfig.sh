# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Print a cluster's admin kubeconfig, or an error, as one line of JSON. Self-contained: pipe it into a root shell on a
# control-plane node or a GKE admin workstation.
#
# Variables: cluster_id, file (the kubeconfig's path, or "" for the default), root (a prefix for all paths, or "").
set -u
LC_ALL=C
export LC_ALL

give_up() { # CODE MESSAGE
	printf '{"code":"%s","message":"%s"}\n' "$1" "$(printf '%s' "$2" | tr -c '\40-\176' ' ' | tr -d '\42\134' | cut -c 1-600)"
	exit 1
}

default_kubeconfig() { # print the kubeconfig path from this cluster's latest gkectl restore, or else kubeadm's
	for folder in "$root/var/lib/holdfast-old/$cluster_id"-[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]T*/gkectl; do
		[ ! -f "$folder/restored" ] || find "$folder" -type f -name '*kubeconfig*' | head -n 1
	done | tail -n 1 | grep . || echo "$root/etc/kubernetes/admin.conf"
}

main() {
	[ ! -t 1 ] || { echo "Refusing to print a private key to a terminal" >&2 && exit 1; }
	[ "$(id -u)" -eq 0 ] || give_up node_not_root "only root can read the kubeconfig, but the script runs as $(id -un)"
	[ -n "$file" ] && file=$root$file || file=$(default_kubeconfig)
	[ -f "$file" ] || give_up kubeconfig_missing "$(uname -n) has no ${file#"$root"}"
	printf '{"source":"%s","kubeconfig":"%s"}\n' "$(printf '%s' "${file#"$root"}" | tr -d '\42\134')" \
		"$(base64 <"$file" | tr -d '\n')"
}

# The script arrives on standard input, so parse all of it first, and let no command read from there.
main </dev/null
