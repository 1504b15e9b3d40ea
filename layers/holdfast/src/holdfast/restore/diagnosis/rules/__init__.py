"""The cause of an outage, and the cure that loses least."""
