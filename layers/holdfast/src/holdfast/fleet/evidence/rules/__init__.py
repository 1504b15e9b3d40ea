"""Evidence reports: what was expected in a period, and what happened. Start with report.py."""
