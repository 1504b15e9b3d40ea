"""Take, seal, verify, adopt and import backups. Start with backup.py."""
