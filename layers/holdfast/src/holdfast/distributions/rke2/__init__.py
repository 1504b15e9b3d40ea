"""RKE2, which is surveyed and backed up like K3s (distributions/k3s). Start with distribution.py."""
