"""The caller's identity, under which approvals are recorded. Start with base.py."""
