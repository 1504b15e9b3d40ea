"""Show a plan, and record who approves it."""
