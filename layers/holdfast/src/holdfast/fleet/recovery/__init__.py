"""Recovering Holdfast itself: its table, its stack or its region."""
