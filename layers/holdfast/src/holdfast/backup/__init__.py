"""Taking, sealing, verifying and reading backups."""
