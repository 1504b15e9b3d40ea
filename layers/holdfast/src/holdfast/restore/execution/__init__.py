"""Run a plan's steps through the gate."""
