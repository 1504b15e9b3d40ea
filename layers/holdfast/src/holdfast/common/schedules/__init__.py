"""Backup schedules, and whether they were met."""
