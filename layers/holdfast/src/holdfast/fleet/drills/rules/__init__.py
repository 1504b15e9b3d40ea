"""Decisions about restore drills."""
