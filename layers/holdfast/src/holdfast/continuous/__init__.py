"""Continuous backup: capture the events of etcd, and recover any revision from them. Start with capture.py."""
