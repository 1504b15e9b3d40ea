"""Checks and plans for backups."""
