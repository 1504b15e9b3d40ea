"""Render a plan as a runbook for a manual restore."""
