"""RKE1: etcd and the control plane run as plain Docker containers. Start with distribution.py.

Holdfast restores onto the original hosts. To restore onto new hosts, use `rke`.
"""
