"""Convert five-field cron (crontab(5)) to an equivalent EventBridge expression, or explain why there is none."""

from holdfast.common.schedules.cron_fields import CRON_WEEKDAY, DAY, HOUR, MINUTE, MONTH, WEEKDAYS, Field, days_exist
from holdfast.common.schedules.cron_in_month import is_relative_day, relative_weekday
from holdfast.errors import InvalidInputError

_MACROS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


def not_convertible(text: str, why: str, hint: str) -> InvalidInputError:
    return InvalidInputError("cron_not_convertible", f"cron {text[:100]!r} {why}", hint=hint)


def never_fires(text: str) -> InvalidInputError:
    return InvalidInputError(
        "cron_never_fires",
        f"cron {text[:100]!r} never fires: the date does not exist",
        hint='For the last day of every month, use L as the day: "0 3 L * *"',
    )


def expand_macro(text: str) -> str:
    """Expand a macro such as `@daily` to five fields. Other text is returned unchanged."""
    keyword = text.lower()
    if keyword in _MACROS:
        return _MACROS[keyword]
    if keyword == "@reboot":
        raise not_convertible(text, "is not supported: Holdfast runs outside the cluster", "use @daily")
    if keyword.startswith("@every"):
        raise not_convertible(
            text, "is an interval, not a cron expression", 'use `rate` instead, for example rate: "6 hours"'
        )
    if keyword.startswith("@"):
        raise not_convertible(text, "is not a known macro", "use one of " + ", ".join(sorted(_MACROS)))
    return text


def to_eventbridge_cron(text: str) -> str:
    """Convert five fields to `cron(…)`. Weekdays become names, which are unambiguous.

    Raises InvalidInputError `cron_invalid`, `cron_not_convertible` or `cron_never_fires`.
    """
    minute, hour, day, month, weekday = text.split()
    if "?" in (day, weekday):
        raise InvalidInputError(
            "cron_invalid",
            f"cron {text[:100]!r} has five fields, but ? is only valid in EventBridge's six-field format",
            hint=f'add the year: "{text[:100]} *"; or replace ? with *',
        )
    months = MONTH.values(month)
    relative = _relative_days(text, day, weekday)
    days, weekdays = relative or _days(text, day, weekday)
    if (
        not relative
        and weekdays == "?"
        and not days_exist(DAY.values(day) if days != "*" else DAY.all_values, months, leap_year=True)
    ):
        raise never_fires(text)
    fields = (_render(MINUTE, minute), _render(HOUR, hour), days, _render(MONTH, month), weekdays, "*")
    return f"cron({' '.join(fields)})"


def _relative_days(text: str, day: str, weekday: str) -> tuple[str, str] | None:
    """Return EventBridge's day fields if one is relative to the month, such as `L` or `SUNL`; else None."""
    relative = relative_weekday(weekday, crontab=True)
    if is_relative_day(day):
        if relative or CRON_WEEKDAY.values(weekday) != CRON_WEEKDAY.all_values:
            raise _both_days_restricted_error(text, "and")
        return day.upper(), "?"
    if relative and DAY.values(day) != DAY.all_values:
        raise _both_days_restricted_error(text, "and")
    return ("?", relative) if relative else None


def _days(text: str, day: str, weekday: str) -> tuple[str, str]:
    """Return EventBridge's two day fields, one of which must be `?`.

    In cron(8), if one of the day fields starts with `*`, a day must match both fields. Otherwise, matching either field
    is enough. A field that matches every day can be dropped. If both fields restrict the days, EventBridge cannot
    express the schedule.
    """
    every_day = DAY.values(day) == DAY.all_values
    every_weekday = CRON_WEEKDAY.values(weekday) == CRON_WEEKDAY.all_values
    both_must_match = day.startswith("*") or weekday.startswith("*")
    if every_day and every_weekday:
        return "*", "?"
    if (every_day or every_weekday) and not both_must_match:
        return "*", "?"
    if every_weekday:
        return _render(DAY, day), "?"
    if every_day:
        return "?", _weekdays(CRON_WEEKDAY.values(weekday))
    raise _both_days_restricted_error(text, "and" if both_must_match else "or")


def _both_days_restricted_error(text: str, conjunction: str) -> InvalidInputError:
    return not_convertible(
        text,
        f"fires on days that match the day of the month {conjunction} the day of the week, but EventBridge can "
        "restrict only one of these fields",
        "keep one of the two fields and write * in the other; a cluster has one schedule, so trigger any other "
        "backups externally",
    )


def _weekdays(values: frozenset[int]) -> str:
    """Format weekdays: {1, 2, 3, 4, 5} is "MON-FRI" and {0, 5, 6} is "SUN,FRI,SAT". Ranges never wrap."""
    return _compact(values, WEEKDAYS)


def _render(field: Field, text: str) -> str:
    """Render a field using only the syntax that EventBridge defines: `*`, numbers, ranges, lists and `first/step`."""
    values = field.values(text)
    if values == field.all_values:
        return "*"
    if text.startswith("*/") and "," not in text and len(values) > 1:
        return f"{field.low}/{text[2:]}"
    return _compact(values, ())


def _compact(values: frozenset[int], names: tuple[str, ...]) -> str:
    """Format numbers or names as a list, with a range for three or more consecutive values."""
    parts: list[str] = []
    for first, last in _consecutive_ranges(values):
        numbers = range(first, last + 1)
        labels = [names[number] if names else str(number) for number in numbers]
        parts += [f"{labels[0]}-{labels[-1]}"] if len(labels) > 2 else labels
    return ",".join(parts)


def _consecutive_ranges(values: frozenset[int]) -> list[tuple[int, int]]:
    runs: list[tuple[int, int]] = []
    for value in sorted(values):
        if runs and runs[-1][1] == value - 1:
            runs[-1] = (runs[-1][0], value)
        else:
            runs.append((value, value))
    return runs
