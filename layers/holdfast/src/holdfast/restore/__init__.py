"""Restores and member replacements: the states of restore.asl.json, and the code that they share."""
