"""Restore a cluster or its objects, or replace a member. Start with started.py."""
