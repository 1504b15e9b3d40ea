"""Querying a cluster's nodes and running steps on them. Start with node_steps.py."""
