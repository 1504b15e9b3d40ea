"""End a run, and report it. Start with outcome.py."""
