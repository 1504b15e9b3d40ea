"""Rewind intentions, and keep facts: what runs, where data lies and who leads. selection.py is the entry point."""
