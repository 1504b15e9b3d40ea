"""Notifications about runs, through EventBridge, SNS and webhooks. Start with base.py."""
