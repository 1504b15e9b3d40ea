"""Object storage for backups: the contract (base.py), its S3 implementation (s3.py) and a test double (memory.py)."""
