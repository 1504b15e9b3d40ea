"""List, sign, lock, keep and remove stored backups. Start with catalog.py."""
