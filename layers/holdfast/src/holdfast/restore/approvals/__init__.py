"""Show a plan, and record who approves it. Start with approval.py."""
