"""Serve the HTTP API routes that access clusters, and both the snapshots bucket and the secrets bucket.

Same code as `api`, with different permissions.
"""

from holdfast.api.app import handler

__all__ = ["handler"]
