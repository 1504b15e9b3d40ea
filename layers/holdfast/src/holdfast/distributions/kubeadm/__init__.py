"""kubeadm clusters, which have static pods, one certificate folder, and their configuration in a ConfigMap.

Start with distribution.py.
"""
