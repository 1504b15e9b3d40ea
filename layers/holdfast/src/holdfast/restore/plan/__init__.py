"""Gather what a plan is made from. Start with plan_inputs.py."""
