"""Decide what the status shows, and when people hear of a finding. Start with announcements.py."""
