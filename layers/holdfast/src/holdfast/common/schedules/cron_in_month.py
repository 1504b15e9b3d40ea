"""Days relative to the month: `L` (last day), `LW`, `15W`, `SUNL` (last Sunday), `SUN#2`.

crontab(5) has none of these forms, but some five-field schedulers support them. In those, Sunday is 0 or 7. In
EventBridge, Sunday is 1 and Saturday is 7. Only weekday names and the number 0 are therefore unambiguous: "7L" may be
the last Sunday or the last Saturday. Source: EventBridge user guide, "Cron expressions reference".

`LW` is the month's last weekday, `15W` the weekday nearest to the 15th, and `TUE#2` the second Tuesday.
"""

import re

from holdfast.common.schedules.cron_fields import CRON_WEEKDAY, DAY, EVENTBRIDGE_FIELDS, WEEKDAYS
from holdfast.errors import InvalidInputError

_DAY = re.compile(r"L|LW|([0-9]{1,2})W")
_WEEKDAY = re.compile(
    r"(?P<last>[0-9]|[A-Z]{3})L|L(?P<last_of>[0-9]|[A-Z]{3})|(?P<nth>[0-9]|[A-Z]{3})#(?P<number>[0-9]+)"
)
_WEEKDAY_NAMES = ("Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday")
_ORDINALS = ("first", "second", "third", "fourth", "fifth")


def is_relative_day(day: str) -> bool:
    """Return whether the field is `L`, `LW` or a value like `15W`. Raises InvalidInputError `cron_invalid`."""
    match = _DAY.fullmatch(day.upper())
    if match and match[1]:
        DAY.values(match[1])
    return match is not None


def relative_weekday(weekday: str, *, crontab: bool = False) -> str | None:
    """Return EventBridge's form, such as `1L` (last Sunday) or `1#2`; None for an ordinary field.

    `crontab` means that the expression has five fields. Raises InvalidInputError `cron_invalid`, or
    `cron_not_convertible` for a number that crontab and EventBridge read as different days.
    """
    if crontab and weekday.upper() == "L":
        hint = 'for the last day of every month write "0 3 L * *"; for every Saturday write "0 3 * * SAT"'
        raise CRON_WEEKDAY.error(weekday, "does not specify a weekday", hint)
    match = _WEEKDAY.fullmatch(weekday.upper())
    if match is None:
        return None
    day = match["last"] or match["last_of"] or match["nth"]
    suffix = f"#{int(match['number'])}" if match["number"] else "L"
    if match["number"] and not 1 <= int(match["number"]) <= len(_ORDINALS):
        raise EVENTBRIDGE_FIELDS.weekday.error(
            weekday, "has a count outside 1-5: a weekday occurs at most five times in a month"
        )
    if not crontab:
        if day == "0":
            raise EVENTBRIDGE_FIELDS.weekday.error(
                weekday, "is outside 1-7", f"EventBridge counts from Sunday = 1: write 1{suffix}"
            )
        (number,) = EVENTBRIDGE_FIELDS.weekday.values(day)
        return f"{number}{suffix}"
    (number,) = CRON_WEEKDAY.values(day)
    if day.isdecimal() and day != "0":
        in_crontab, in_eventbridge = _describe(number, suffix), _describe(int(day) - 1, suffix)
        raise InvalidInputError(
            "cron_not_convertible",
            f"cron: {weekday} is the {in_crontab} of the month in crontab, but the {in_eventbridge} in EventBridge",
            hint=f"for the {in_crontab} write {WEEKDAYS[number]}{suffix} (in six fields: {number + 1}{suffix}); for"
            f" the {in_eventbridge} write {WEEKDAYS[int(day) - 1]}{suffix} (in six fields: {day}{suffix})",
        )
    return f"{number + 1}{suffix}"


def _describe(weekday: int, suffix: str) -> str:
    return f"{'last' if suffix == 'L' else _ORDINALS[int(suffix[1:]) - 1]} {_WEEKDAY_NAMES[weekday]}"
