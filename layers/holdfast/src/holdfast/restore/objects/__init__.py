"""Extracting individual Kubernetes objects from a backup, and restoring them through the API server."""
