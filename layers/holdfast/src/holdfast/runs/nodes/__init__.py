"""Querying a cluster's nodes and running steps on them."""
