"""Convert a cluster's schedules to requests for EventBridge Scheduler."""

import re

from holdfast.common.schedules.cron import expand_macro, to_eventbridge_cron
from holdfast.common.schedules.eventbridge_cron import normalize_six_fields
from holdfast.errors import InvalidInputError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.durations import in_whole_units
from holdfast.models.schedule import ScheduleRequest

_RATE_UNITS = {"d": "day", "h": "hour", "m": "minute"}
WATCH_WINDOW_MINUTES = 10
_RATE_HINT = 'write a whole number and minutes, hours or days, for example "6 hours"'


def schedule_request(spec: ClusterSpec) -> ScheduleRequest | None:
    """Return the backup schedule, or None.

    Raises InvalidInputError `cron_invalid`, `cron_not_convertible`, `cron_never_fires` or `rate_invalid`.
    """
    schedule = spec.schedule
    if schedule is None:
        return None
    expression = rate_expression(schedule.rate) if schedule.rate is not None else cron_expression(schedule.cron or "")
    return ScheduleRequest(
        cluster_id=spec.id,
        expression=expression,
        timezone=schedule.timezone,
        flexible_minutes=schedule.flexible_minutes,
        enabled=not schedule.paused,
        adopt=schedule.adopt,
        group=schedule.group,
    )


def watch_request(spec: ClusterSpec) -> ScheduleRequest | None:
    """Return the schedule of the version watch, or None. Raises InvalidInputError `rate_invalid`."""
    watch = spec.effective_version_watch
    if watch is None:
        return None
    return ScheduleRequest(
        cluster_id=spec.id,
        purpose="version-watch",
        expression=rate_expression(watch.every),
        timezone="UTC",
        # Spreads the checks of clusters that were registered together.
        flexible_minutes=WATCH_WINDOW_MINUTES,
        enabled=not watch.paused,
    )


def continuous_requests(spec: ClusterSpec) -> tuple[ScheduleRequest, ...]:
    """Return the schedules of continuous backup. Below one minute, each invocation captures repeatedly."""
    if spec.continuous is None:
        return ()
    minutes = max(int(spec.continuous.interval.total_seconds()) // 60, 1)
    capture = ScheduleRequest(
        cluster_id=spec.id,
        purpose="capture",
        expression=rate_expression(f"{minutes} minutes"),
        timezone="UTC",
        flexible_minutes=0,
        enabled=not spec.continuous.paused,
    )
    # It continues during a pause, in order to sign the last segments. The window spreads the load of a fleet.
    rollup = ScheduleRequest(
        cluster_id=spec.id,
        purpose="rollup",
        expression=rate_expression("1 hour"),
        timezone="UTC",
        flexible_minutes=10,
        enabled=True,
    )
    return capture, rollup


def cron_expression(text: str) -> str:
    """Return `cron(…)` for five fields, six fields or a macro, each with or without the `cron(…)` wrapper."""
    unwrapped = _unwrap("cron", text)
    if "TZ=" in unwrapped.upper():
        raise InvalidInputError(
            "cron_invalid",
            f"cron {text[:100]!r} names a time zone",
            hint="move it to schedule.timezone",
        )
    fields = expand_macro(unwrapped)
    count = len(fields.split())
    if count == 5:
        return to_eventbridge_cron(fields)
    if count == 6:
        return normalize_six_fields(fields)
    raise InvalidInputError(
        "cron_invalid",
        f"cron {text[:100]!r} has {count} fields",
        hint="use five fields as in crontab, or EventBridge's six: minute hour day-of-month month day-of-week year",
    )


def rate_expression(text: str) -> str:
    """Return `rate(6 hours)` or `rate(1 hour)`: EventBridge requires the singular for 1."""
    try:
        number, letter = in_whole_units(_unwrap("rate", text), "".join(_RATE_UNITS))
    except ValueError as error:
        raise InvalidInputError("rate_invalid", f"rate {error}", hint=_RATE_HINT) from None
    unit = _RATE_UNITS[letter]
    if number < 1:
        raise InvalidInputError("rate_invalid", f"rate {text[:100]!r} is less than a minute", hint=_RATE_HINT)
    return f"rate({number} {unit if number == 1 else unit + 's'})"


def _unwrap(wrapper: str, text: str) -> str:
    """Strip a wrapper such as `cron(…)`, if present."""
    match = re.fullmatch(rf"{wrapper}\((.*)\)", text.strip(), re.IGNORECASE | re.DOTALL)
    return (match[1] if match else text).strip()
