"""Decisions about the continuous log."""
