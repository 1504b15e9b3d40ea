"""Registering and discovering clusters. Start with clusters.py."""
