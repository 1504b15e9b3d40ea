"""Render self-contained HTML pages. All functions are pure. Start with fleet.py."""
