# shellcheck shell=sh disable=SC2034,SC2154 # frames.sh and host.sh come before this script
# Survey an admin workstation. Read-only.
#
# Variables: kubeconfig, user_cluster, tool_names.
kubelet="" kubeconfig_readable=no there=""
[ ! -r "$root$kubeconfig" ] || kubeconfig_readable=yes

{
	{
		about_host
		echo "gkectl=$(within 20 gkectl version 2>/dev/null | head -n 1)"
		echo "kubeconfig=$kubeconfig"
		echo "readable=$kubeconfig_readable"
		echo "user_cluster=$user_cluster"
	} 2>/dev/null | section about
	tools | section tools
	disks | section disks
} | pack holdfast-gke-survey-1
