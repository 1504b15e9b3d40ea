"""Decide when a drill is due, which tools it needs, and whether it has passed. Start with schedule.py."""
