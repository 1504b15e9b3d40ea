"""Validate EventBridge's six cron fields.

Source: EventBridge Scheduler user guide, "Schedule types". Undocumented syntax is rejected here, rather than by AWS
halfway through `cluster apply`.
"""

from holdfast.common.schedules.cron import never_fires
from holdfast.common.schedules.cron_fields import EVENTBRIDGE_FIELDS, days_exist
from holdfast.common.schedules.cron_in_month import is_relative_day, relative_weekday
from holdfast.errors import InvalidInputError

# EventBridge Scheduler API reference, CreateSchedule, ScheduleExpression.
_MAX_EXPRESSION_LENGTH = 256


def normalize_six_fields(text: str) -> str:
    """Return the normalized `cron(…)`. Raises InvalidInputError `cron_invalid` or `cron_never_fires`."""
    minute, hour, day, month, weekday, year = text.upper().split()
    EVENTBRIDGE_FIELDS.minute.values(minute)
    EVENTBRIDGE_FIELDS.hour.values(hour)
    months, years = EVENTBRIDGE_FIELDS.month.values(month), EVENTBRIDGE_FIELDS.year.values(year)
    if (day == "?") == (weekday == "?"):
        raise InvalidInputError(
            "cron_invalid",
            f"cron {text[:100]!r}: exactly one of the day fields (the third and the fifth) must be ?",
            hint="check the field order: the sixth field is the year, and there is no field for seconds",
        )
    if weekday != "?":
        weekday = _normalize_weekday(weekday)
    elif not days_exist(_days(day), months, leap_year=any(_is_leap(each) for each in years)):
        raise never_fires(text)
    expression = f"cron({minute} {hour} {day} {month} {weekday} {year})"
    if len(expression) > _MAX_EXPRESSION_LENGTH:
        raise InvalidInputError(
            "cron_invalid",
            f"cron {text[:100]!r} is longer than {_MAX_EXPRESSION_LENGTH} characters, EventBridge's limit",
            hint="use ranges and steps instead of lists",
        )
    return expression


def _days(day: str) -> frozenset[int]:
    """Return the days of the month on which the schedule can fire.

    `L` and `LW` are returned as day 1, because the caller only needs to know that they occur in every month.
    """
    if is_relative_day(day):
        return EVENTBRIDGE_FIELDS.day.values(day.removesuffix("W")) if day[0] != "L" else frozenset({1})
    return EVENTBRIDGE_FIELDS.day.values(day)


def _normalize_weekday(weekday: str) -> str:
    """Validate the field, and rewrite `SUNL` as `1L`, which is the form that AWS documents."""
    if weekday == "L":
        return weekday
    if relative := relative_weekday(weekday):
        return relative
    if "/" in weekday:
        raise EVENTBRIDGE_FIELDS.weekday.error(
            weekday, "has a step, which EventBridge does not support here", "list the days: MON,WED,FRI"
        )
    EVENTBRIDGE_FIELDS.weekday.values(weekday)
    return weekday


def _is_leap(year: int) -> bool:
    return year % 4 == 0 and (year % 100 != 0 or year % 400 == 0)
