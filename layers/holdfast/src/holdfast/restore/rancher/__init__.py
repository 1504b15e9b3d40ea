"""Snapshots and restores performed by Rancher."""
