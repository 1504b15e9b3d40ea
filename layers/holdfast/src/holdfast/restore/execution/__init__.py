"""Run a plan's steps through the gate. Start with phase.py."""
