"""Format numbers, names and messages for people. Start with figures.py."""
