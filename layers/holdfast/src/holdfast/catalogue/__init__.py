"""Listing, signing, keeping and removing backups."""
