"""Decide what a capture stores, and which points the continuous log can recover. Start with recoverable.py."""
