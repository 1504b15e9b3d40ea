"""Schedules that start backups, in EventBridge Scheduler or a data folder. Start with base.py."""
