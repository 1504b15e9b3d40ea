"""What refuses a plan, or adds a warning to it. Start with restore_findings.py."""
