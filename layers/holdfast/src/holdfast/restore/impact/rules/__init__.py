"""What a restore undoes, and how to prevent the worst of it. Start with rules.py."""
