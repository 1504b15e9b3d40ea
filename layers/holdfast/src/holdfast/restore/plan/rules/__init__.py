"""The planners, which put checks and steps together."""
