"""Registering and discovering clusters."""
