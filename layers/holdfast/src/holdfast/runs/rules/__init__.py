"""Decide which machines belong to a cluster, what they have reported, and how long to wait.

Start with node_facts.py.
"""
