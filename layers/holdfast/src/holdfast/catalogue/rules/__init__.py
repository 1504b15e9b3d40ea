"""Decide which stored backups count, and which retention removes. Start with assessment.py."""
