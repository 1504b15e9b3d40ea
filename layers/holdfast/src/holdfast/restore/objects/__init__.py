"""Restore single Kubernetes objects through the API server. Start with plan.py."""
