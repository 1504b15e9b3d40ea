"""Find the minute in which the most backups start.

At Lambda's concurrency limit, a backup retries at random intervals for up to 110 minutes, and is reported only if it
becomes late. A restore retries each step for about two hours, at most 15 seconds apart.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, time, timedelta
from zoneinfo import ZoneInfo

from holdfast.common.schedules.cron_fields import EVENTBRIDGE_FIELDS
from holdfast.common.schedules.firings import Cron, parse_expression
from holdfast.models.base import Model, Utc
from holdfast.models.schedule import ScheduleRequest

# Long enough to include weekly schedules.
_LOOKBACK_DAYS = 7


class Load(Model):
    """The busiest minute.

    `starts` is the expected number of backups that start in that minute. A cluster with a 30-minute start window
    (`flexible_minutes`) counts as 1/30 of a backup. `at_once` counts only clusters without a window.
    """

    moment: Utc
    starts: float
    at_once: int


def busiest_minute(requests: Iterable[ScheduleRequest], since: Mapping[str, datetime], now: datetime) -> Load | None:
    """Return the busiest minute of the past week, or None if nothing fired.

    `since` maps clusters to the start of their rate schedule. Rates without a known start are ignored.
    """
    groups: Counter[tuple[str, str, int, datetime | None]] = Counter()
    for request in requests:
        origin = since.get(request.cluster_id) if request.expression.startswith("rate(") else None
        if request.enabled and (origin or request.expression.startswith("cron(")):
            groups[request.expression, request.timezone, request.flexible_minutes, origin and _minute(origin)] += 1
    starts: defaultdict[datetime, float] = defaultdict(float)
    exact_starts: Counter[datetime] = Counter()
    for (expression, timezone, window, origin), clusters in groups.items():
        for moment in _firings(expression, timezone, origin, now):
            starts[moment] += clusters / (window or 1)
            exact_starts[moment] += 0 if window else clusters
    if not starts:
        return None
    # Ties go to the most recent minute.
    moment = max(starts, key=lambda each: (round(starts[each], 3), each))
    return Load(moment=moment, starts=starts[moment], at_once=exact_starts[moment])


def _minute(moment: datetime) -> datetime:
    return moment.astimezone(UTC).replace(second=0, microsecond=0)


def _firings(expression: str, timezone: str, origin: datetime | None, now: datetime) -> Iterator[datetime]:
    schedule = parse_expression(expression, timezone)
    if isinstance(schedule, Cron):
        yield from _cron_firings(schedule, now)
    elif origin is not None:
        moment = origin + schedule.interval * ((now - origin) // schedule.interval)
        while moment > now - timedelta(days=_LOOKBACK_DAYS):
            yield moment
            moment -= schedule.interval


def _cron_firings(schedule: Cron, now: datetime) -> Iterator[datetime]:
    zone = ZoneInfo(schedule.timezone)
    minutes, hours = (
        EVENTBRIDGE_FIELDS.minute.values(schedule.fields[0]),
        EVENTBRIDGE_FIELDS.hour.values(schedule.fields[1]),
    )
    for days_ago in range(_LOOKBACK_DAYS):
        day = now.astimezone(zone).date() - timedelta(days=days_ago)
        midnight = datetime.combine(day, time.min, zone).astimezone(UTC)
        if schedule.count(midnight - timedelta(seconds=1), midnight + timedelta(hours=23, minutes=59), limit=1):
            for hour in hours:
                for minute in minutes:
                    yield datetime.combine(day, time(hour, minute), zone).astimezone(UTC)
