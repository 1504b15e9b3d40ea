"""Restore drills: restore a backup into a throw-away etcd, check it, and record the result. Start with drill.py."""
