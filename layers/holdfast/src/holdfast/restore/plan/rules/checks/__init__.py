"""What refuses a plan, or adds a warning to it."""
