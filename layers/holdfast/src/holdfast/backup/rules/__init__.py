"""Decide whether a backup may be taken, from which member, and whether the members agree. Start with preflight.py."""
