"""End a run, and report it."""
