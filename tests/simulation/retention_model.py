"""What a retention rule promises, as docs/reference/retention.md puts it. It shares no code with Holdfast."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Literal

type Rule = Literal["last", "days", "hourly", "daily", "weekly", "monthly"]

_PERIODS = {"hourly": "%F %H", "daily": "%F", "weekly": "%G %V", "monthly": "%Y %m"}


def is_kept(taken_at: datetime, newer: Sequence[datetime], rule: Rule, keep: int, at_least: int) -> bool:
    """Return whether the rule keeps a backup, given the times of the newer ones that count, newest first."""
    if len(newer) < at_least:
        return True
    if rule == "last":
        return len(newer) < keep
    if rule == "days":
        return newer[0] - taken_at <= timedelta(days=keep)
    periods = {each.strftime(_PERIODS[rule]) for each in newer}
    return len(periods) < keep and taken_at.strftime(_PERIODS[rule]) not in periods
