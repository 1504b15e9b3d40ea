"""Notifications about runs: EventBridge and SNS in aws.py, doubles in memory.py."""
