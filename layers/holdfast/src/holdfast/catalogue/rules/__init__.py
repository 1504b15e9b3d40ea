"""Decisions about stored backups: retention, the catalogue and replicas."""
