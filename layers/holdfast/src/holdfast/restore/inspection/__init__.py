"""Ask the nodes for their state, and diagnose it."""
