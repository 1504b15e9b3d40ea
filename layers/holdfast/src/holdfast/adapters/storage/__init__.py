"""Object storage for backups, in S3 or a folder. Start with base.py."""
