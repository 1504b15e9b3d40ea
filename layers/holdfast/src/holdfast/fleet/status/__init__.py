"""`holdfast status`, `report` and `doctor`, and the hourly check of freshness. Start with status.py."""
