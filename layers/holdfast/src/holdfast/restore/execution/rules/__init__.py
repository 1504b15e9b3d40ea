"""A plan's steps, and how their results are judged."""
