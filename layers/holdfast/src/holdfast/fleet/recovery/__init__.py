"""Recovering Holdfast itself: its table, its stack or its region. Start with plan.py."""
