"""Inspect a cluster before a backup, and for `holdfast cluster check`. Start with observe.py."""
