"""Decisions about restoring single Kubernetes objects through the API server. Start with decisions.py."""
