"""The caller's identity, under which approvals are recorded."""
