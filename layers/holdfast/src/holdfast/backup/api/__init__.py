"""Backups of clusters without etcd access: list the objects, and store them as an etcd snapshot.

Start with phases.py.
"""
