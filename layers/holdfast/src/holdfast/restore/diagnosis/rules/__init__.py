"""The cause of an outage, and the cure that loses least. Start with diagnosis.py."""
