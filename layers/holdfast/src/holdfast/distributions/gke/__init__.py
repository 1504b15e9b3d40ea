"""GKE on-prem (Anthos clusters on VMware), whose control planes have kubeadm's layout. Start with distribution.py."""
