"""Write and read the audit trail. Start with recording.py."""
