"""When a schedule is due, for a scheduler that is not always running."""

import zlib
from dataclasses import replace
from datetime import datetime, timedelta

from holdfast.common.schedules.firings import Cron, parse_expression
from holdfast.models.schedule import ScheduleRequest


def due_firing(
    request: ScheduleRequest, applied_at: datetime, fired_at: datetime | None, now: datetime
) -> datetime | None:
    """Return the newest firing that has not run yet, or None. So any number of missed firings is made up once.

    As in EventBridge Scheduler, a rate first fires when it is applied. A cron's start window delays each cluster by
    a fixed part of it. Unlike there, a time that summer time skips fires too. A last firing in the future is from
    a wrong clock, and must not stop the schedule until then.
    """
    now = now.replace(microsecond=0)
    firings = parse_expression(request.expression, request.timezone)
    last = fired_at or applied_at.replace(microsecond=0)
    if last > now + timedelta(minutes=5):
        return now
    if isinstance(firings, Cron):
        delay = timedelta(seconds=zlib.crc32(request.cluster_id.encode()) % (request.flexible_minutes * 60 + 1))
        # A skipped time may fall after a later one of its day that exists, so neither search suffices alone.
        found = (each.last_firing(now - delay) for each in (firings, replace(firings, makes_up_skipped=True)))
        newest = max(filter(None, found), default=None)
        return newest if newest and newest > last else None
    if fired_at is None:
        return now
    intervals = (now - fired_at) // firings.interval
    return fired_at + intervals * firings.interval if intervals > 0 else None
