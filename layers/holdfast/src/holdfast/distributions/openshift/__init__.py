"""OpenShift, whose control-plane hosts are inspected and changed with the vendor's scripts and `oc`.

Start with distribution.py.
"""
