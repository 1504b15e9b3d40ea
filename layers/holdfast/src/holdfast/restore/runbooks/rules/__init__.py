"""Render a plan as a runbook for a manual restore. Start with runbook.py."""
