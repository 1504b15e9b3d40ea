"""Rewind what people asked for, and keep what is running. selection.py is the entry point."""
