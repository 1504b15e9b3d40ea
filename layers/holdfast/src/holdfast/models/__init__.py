"""Frozen pydantic models of stored data, events and output. Start with cluster.py, backup.py and restore.py."""
