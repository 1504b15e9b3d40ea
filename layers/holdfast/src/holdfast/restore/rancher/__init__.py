"""Snapshots and restores performed by Rancher. Start with rancher_restore.py."""
