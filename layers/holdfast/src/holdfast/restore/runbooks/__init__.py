"""Store the runbook that explains how to restore a backup without Holdfast. Start with backup_runbook.py."""
