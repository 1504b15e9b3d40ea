"""K3s and RKE2, which have the same directory layout and the same built-in snapshot command.

Start with distribution.py.
"""
