"""What a retention rule promises, as docs/reference/retention.md puts it. It shares no code with Holdfast."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import pairwise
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
        # After a longer pause, ages count from before it until there are `at_least` new backups.
        span = timedelta(days=keep)
        pauses = [before for after, before in pairwise(newer[:at_least]) if after - before > span]
        return min(pauses, default=newer[0]) - taken_at <= span
    periods = {each.strftime(_PERIODS[rule]) for each in newer}
    return len(periods) < keep and taken_at.strftime(_PERIODS[rule]) not in periods
