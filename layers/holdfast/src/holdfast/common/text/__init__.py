"""Format numbers, names and messages for people."""
