"""Schedules that start backups: EventBridge Scheduler in eventbridge.py, and a test double in memory.py."""
