"""Cron expressions and rates: when a schedule fires, and whether it was met. Start with schedule.py."""
