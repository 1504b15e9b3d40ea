"""The planners, which put checks and steps together. Start with planner.py."""
