"""Warn about schedules that are valid but probably unintended.

The classic mistake is `* */5 * * *`, which fires every minute of every fifth hour instead of once every five hours.
"""

from datetime import datetime, timedelta

from holdfast.common.schedules.firings import Cron, Rate, parse_expression
from holdfast.common.schedules.schedule import schedule_request
from holdfast.models.cluster import ClusterSpec
from holdfast.models.retention import RetentionSpec, RuleName
from holdfast.models.schedule import ScheduleRequest

# At intervals below ten minutes, the backups of a large cluster overlap.
_MAX_BACKUPS_PER_DAY = 144
# Backups should be kept long enough that a mistake made in the evening can be undone the next morning.
_MIN_RETENTION = timedelta(hours=12)
_MAX_FIRINGS = 5_000
_PERIODS: dict[RuleName, timedelta] = {
    "hourly": timedelta(hours=1),
    "daily": timedelta(days=1),
    "weekly": timedelta(days=7),
    "monthly": timedelta(days=28),
    "yearly": timedelta(days=365),
}


def schedule_warnings(spec: ClusterSpec) -> tuple[str, ...]:
    """Return the warnings, if any. Raises the same errors as `schedule_request`."""
    request = schedule_request(spec)
    if request is None:
        return ()
    return (*_saturday_warnings(spec), *_frequency_warnings(spec, request))


def _saturday_warnings(spec: ClusterSpec) -> tuple[str, ...]:
    """Warn about weekday 7, which means Saturday in six-field cron but Sunday in five-field cron."""
    fields = (spec.schedule.cron or "").strip().removeprefix("cron(").split() if spec.schedule else []
    if len(fields) != 6 or "7" not in fields[4].partition("#")[0]:
        return ()
    return (f"in six-field cron, 7 is Saturday and 1 is Sunday, so the weekday field {fields[4]!r} includes Saturdays",)


def _frequency_warnings(spec: ClusterSpec, request: ScheduleRequest) -> tuple[str, ...]:
    firings = parse_expression(request.expression, request.timezone)
    keep_count = max(spec.retention.keep_last, spec.retention.keep_at_least)
    covered = firings.shortest_span(keep_count)
    kept_for = max(covered, _calendar_retention(spec.retention))
    if firings.max_per_day <= _MAX_BACKUPS_PER_DAY and kept_for >= _MIN_RETENTION:
        return ()
    text = f"the schedule starts {firings.max_per_day} backups a day"
    if kept_for < _MIN_RETENTION:
        subject = f"the newest {keep_count} cover" if covered == kept_for else "the retained backups cover"
        text += f", and {subject} {_describe(kept_for)}"
    return (text + _suggestion(spec, firings),)


def retained_span(retention: RetentionSpec, request: ScheduleRequest, now: datetime) -> timedelta:
    """Return roughly how far back the retained backups of a schedule reach."""
    firings = parse_expression(request.expression, request.timezone)
    count = max(retention.keep_last, retention.keep_at_least)
    if isinstance(firings, Rate):
        return max(firings.shortest_span(count), _calendar_retention(retention))
    # Days on which the schedule does not fire stretch the span. Four weeks or a year hold a whole number of its cycles.
    period = timedelta(days=28) if firings.fields[2:4] in (("*", "*"), ("?", "*")) else timedelta(days=365)
    fired = firings.count(now, now + period, limit=_MAX_FIRINGS)
    covered = period * count / fired if 0 < fired < _MAX_FIRINGS else firings.shortest_span(count)
    return max(covered, _calendar_retention(retention))


def _calendar_retention(retention: RetentionSpec) -> timedelta:
    """Return how far back the time-based rules keep backups."""
    keep_counts = retention.active_rules
    spans = [period * (keep_counts.get(name, 1) - 1) for name, period in _PERIODS.items()]
    return max(timedelta(days=retention.keep_days), *spans)


def _describe(span: timedelta) -> str:
    minutes = int(span.total_seconds()) // 60
    if minutes < 60:
        return "half an hour" if minutes == 30 else f"{minutes} minutes"
    return "an hour" if minutes < 120 else f"{minutes // 60} hours"


def _suggestion(spec: ClusterSpec, firings: Cron | Rate) -> str:
    """Suggest a fix for the usual mistake, `*` as the minute."""
    expression = (spec.schedule.cron or "") if spec.schedule else ""
    if not isinstance(firings, Cron) or not expression.startswith("*"):
        return ""
    minute, _, others = expression.partition(" ")
    return f'; for one backup in each of those hours write "0 {others.strip()}"' if minute == "*" else ""
