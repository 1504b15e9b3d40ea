"""Whether a restore has succeeded, and what to do if it has not."""
