"""A plan's steps, and how their results are judged. Start with restore_plan.py."""
