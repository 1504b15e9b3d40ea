"""Parse and format times as people type and paste them. As in `datetime`, the zone None is this machine's."""

import re
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from holdfast.errors import InvalidInputError

_MAX_LENGTH = 100
_EXAMPLES = "Use a time such as 14:09:30, 'yesterday 14:00', '10m ago' or 2026-11-20T14:09:30Z."
_MONTHS = (
    *("january", "february", "march", "april", "may", "june"),
    *("july", "august", "september", "october", "november", "december"),
)
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}
# Each abbreviation with a zone that uses it.
_ABBREVIATIONS = {
    name: zone
    for zone, names in {
        "America/Anchorage": "akst akdt",
        "America/Chicago": "cdt",
        "America/Denver": "mst mdt",
        "America/Los_Angeles": "pst pdt",
        "America/New_York": "est edt",
        "Africa/Johannesburg": "sast",
        "Asia/Hong_Kong": "hkt",
        "Asia/Seoul": "kst",
        "Asia/Tokyo": "jst",
        "Australia/Perth": "awst",
        "Australia/Sydney": "aest aedt",
        "Europe/Athens": "eet eest",
        "Europe/Berlin": "cet cest",
        "Europe/Lisbon": "wet west",
        "Europe/London": "bst",
        "Europe/Moscow": "msk",
        "Pacific/Auckland": "nzst nzdt",
        "Pacific/Honolulu": "hst",
    }.items()
    for name in names.split()
}
_REGIONS = {"et": "America/New_York", "ct": "America/Chicago", "mt": "America/Denver", "pt": "America/Los_Angeles"}
_AMBIGUOUS = {"cst": "America/Chicago or Asia/Shanghai", "ist": "Asia/Kolkata, Europe/Dublin or Asia/Jerusalem"}

_UNIT = r"s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:(?:ou)?rs?)?|d(?:ays?)?|w(?:eeks?)?"
_AMOUNT = rf"(\d{{1,7}}(?:\.\d+)?|an?(?= )) ?({_UNIT})"
_AGE = re.compile(rf"(?:now ?-|-)? ?(?:{_AMOUNT}(?:,? and |,? |))+(?:ago)?")
_EPOCH = re.compile(r"@?(\d{10})(?:\.(\d{1,9})|(\d{3}|\d{6}|\d{9}))?")
_OFFSET = re.compile(r"(?:utc ?|gmt ?)?([+-])(\d{1,2}?):?([0-5]\d)?(?: [a-z]{3,5}| [+-]\d{2,4})?")  # Go adds the name
_CLOCK = re.compile(
    r"(?<![\d:+-])(\d{1,2})(?::(\d\d)(?::(\d\d)(?:[.,](\d+))?)?|(?= ?[ap]\.?m))(?![\d:])(?: ?([ap])\.?m\b\.?)?"
)
_MONTH = rf"(?P<month>{'|'.join(f'{name}|{name[:3]}' for name in _MONTHS)}|sept)\b\.?"
_DAY = r"(?P<day>\d{1,2})(?:st|nd|rd|th|\.)?"
_DATES = tuple(
    re.compile(pattern)
    for pattern in (
        r"(?P<year>\d{4})[-/.](?P<month>\d\d?)[-/.](?P<day>\d\d?)",
        r"(?P<day>\d\d?)\.(?P<month>\d\d?)\.(?P<year>\d{4})",
        r"[iwef](?P<month>\d\d)(?P<day>\d\d)",  # klog
        rf"{_DAY}[ /-]{_MONTH}(?:[ /-](?P<year>\d{{4}}))?",
        rf"{_MONTH} {_DAY}(?: (?P<year>\d{{4}}))?",
    )
)
# Rewrites that put a space between the date and the time, and drop what says nothing about either.
_REWRITES = (
    (r"^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)", r"\1-\2-\3 \4:\5:\6"),
    (r"(?<=-\d\d)[t_](?=\d)|(?<=/\d{4}):", " "),
    (r" m=[+-][\d.]+$|\b(?:at|on|last)\b|[()]|,(?!\d)", " "),
    (r"\bnoon\b", "12:00"),
    (r"\bmidnight\b", "0:00"),
)


class _TimeError(Exception):
    def __init__(self, problem: str = "is not a valid time", hint: str = _EXAMPLES) -> None:
        self.problem, self.hint = problem, hint


def parse_time(text: str, *, now: datetime, zone: tzinfo | None) -> datetime:
    """Return a past time in UTC. `zone` applies unless the text has one. Raises InvalidInputError `time_invalid`."""
    try:
        if len(text) > _MAX_LENGTH:
            raise _TimeError
        moment = _parse(_normalized(text), now, zone).astimezone(UTC)
        if moment > now:
            raise _TimeError(
                f"is in the future: it means {format_time(moment, zone)}, and it is now {format_time(now, zone)}",
                "Add the day or the time zone, as in 'yesterday 14:00' or '14:00 UTC'.",
            )
    except _TimeError as error:
        raise InvalidInputError("time_invalid", f"{text[:_MAX_LENGTH]!r} {error.problem}", hint=error.hint) from None
    except (ValueError, OverflowError) as error:
        raise InvalidInputError("time_invalid", f"{text!r} is not a valid time: {error}", hint=_EXAMPLES) from None
    return moment


def format_time(moment: datetime, zone: tzinfo | None) -> str:
    """Return a time such as `2026-11-20 15:09:30 CET`, which `parse_time` accepts with the same zone."""
    return f"{moment.astimezone(zone):%Y-%m-%d %H:%M:%S %Z}"


def _normalized(text: str) -> str:
    plain = re.sub("[\u2010-\u2015\u2212]", "-", text.lower())
    return " ".join(plain.split()).strip(" ,\"'`[]\u2018\u2019\u201c\u201d")


def _parse(text: str, now: datetime, zone: tzinfo | None) -> datetime:
    if text == "now":
        return now
    if _AGE.fullmatch(text):
        amounts = re.findall(_AMOUNT, text)
        return now - timedelta(seconds=sum((1 if n[0] == "a" else float(n)) * _SECONDS[unit[0]] for n, unit in amounts))
    if epoch := _EPOCH.fullmatch(text):
        return datetime.fromtimestamp(int(epoch[1]), UTC).replace(microsecond=_microseconds(epoch[2] or epoch[3]))
    for pattern, replacement in _REWRITES:
        text = re.sub(pattern, replacement, text)
    clock = _CLOCK.search(text)
    if clock is None:
        _day(text.strip(), now.astimezone(zone).date())
        raise _TimeError("has no time of day")
    day, zone_name = _day_and_zone(text[: clock.start()].split(), text[clock.end() :].split())
    named = _named_zone(zone_name) if zone_name else zone
    if named is None and zone_name:
        return _in_abbreviated_zone(zone_name, day, _time(clock), now, zone)
    wall = datetime.combine(_day(day, now.astimezone(named).date()), _time(clock))
    return _only_instant(wall, named)


def _day_and_zone(before: list[str], after: list[str]) -> tuple[str, str]:
    """Sort the words before and after the time of day. The zone comes after it."""
    day = [word for word in after if not (_named_zone(word) or _is_abbreviation(word))]
    return " ".join((*before, *day)), " ".join(word for word in after if word not in day)


def _is_abbreviation(word: str) -> bool:
    is_date = word in ("today", "yesterday") or any(name.startswith(word) for name in (*_MONTHS, *_WEEKDAYS))
    return re.fullmatch(r"[a-z]{2,5}|[a-z_]+/[a-z_/+-]+", word) is not None and not is_date


def _time(clock: re.Match[str]) -> time:
    hour, minute, second = (int(each or 0) for each in clock.group(1, 2, 3))
    if clock[5]:
        if not 1 <= hour <= 12:
            raise _TimeError
        hour = hour % 12 + (12 if clock[5] == "p" else 0)
    return time(hour, minute, second, _microseconds(clock[4]))


def _microseconds(fraction: str | None) -> int:
    return int((fraction or "")[:6].ljust(6, "0"))


def _day(text: str, today: date) -> date:
    """Return the newest day that the text can mean."""
    if text in ("", "today", "yesterday"):
        return today - timedelta(days=text == "yesterday")
    first, _, rest = text.partition(" ")
    weekday = next((number for number, name in enumerate(_WEEKDAYS) if first in (name, name[:3])), None)
    if weekday is None:
        return _date(text, today)
    day = _date(rest, today) if rest else today - timedelta(days=(today.weekday() - weekday) % 7)
    if day.weekday() != weekday:
        raise _TimeError(f"contradicts itself: {day} is a {_WEEKDAYS[day.weekday()].title()}", "Correct the date.")
    return day


def _date(text: str, today: date) -> date:
    match = next(filter(None, (pattern.fullmatch(text) for pattern in _DATES)), None)
    if match is None:
        if re.fullmatch(r"\d\d?[/-]\d\d?(?:[/-]\d{2,4})?", text):
            raise _TimeError("has a date in which day and month can be confused", "Write the date as YYYY-MM-DD.")
        raise _TimeError
    name, day = match["month"], int(match["day"])
    month = int(name) if name.isdigit() else [each[:3] for each in _MONTHS].index(name[:3]) + 1
    # Without a year, tomorrow is more likely a mistake in the zone than a day of last year.
    is_last_year = month > today.month + 1
    return date(int(match.groupdict().get("year") or today.year - is_last_year), month, day)


def _named_zone(name: str) -> tzinfo | None:
    if name in ("z", "utc", "gmt", "zulu"):
        return UTC
    if offset := _OFFSET.fullmatch(name):
        size = timedelta(hours=int(offset[2]), minutes=int(offset[3] or 0))
        return timezone(-size if offset[1] == "-" else size) if size <= timedelta(hours=14) else None
    key = _REGIONS.get(name) or (_zone_keys().get(name) if "/" in name else None)
    return ZoneInfo(key) if key else None


@cache
def _zone_keys() -> dict[str, str]:
    return {key.lower(): key for key in available_timezones()}


def _in_abbreviated_zone(name: str, day: str, clock: time, now: datetime, default: tzinfo | None) -> datetime:
    """Resolve an abbreviation in the default zone, or else in its usual one. It must be in use on that day."""
    usual = [ZoneInfo(_ABBREVIATIONS[name])] if name in _ABBREVIATIONS else []
    actual = ""
    for zone in (default, *usual):
        for instant in _instants(datetime.combine(_day(day, now.astimezone(zone).date()), clock), zone):
            actual = instant.tzname() or ""
            if actual.lower() == name:
                return instant
    if usual and actual:
        hint = f"Write {actual} or {_ABBREVIATIONS[name]}, or give the offset from UTC."
        raise _TimeError(f"names {name.upper()}, but {actual} was in effect at that time", hint)
    if name in _AMBIGUOUS:
        raise _TimeError(f"is ambiguous: several zones are called {name.upper()}", f"Write {_AMBIGUOUS[name]}.")
    hint = "Use a zone such as UTC or Europe/Berlin, or an offset such as +01:00."
    raise _TimeError("does not exist in that zone" if usual else "has an unknown time zone", hint)


def _only_instant(wall: datetime, zone: tzinfo | None) -> datetime:
    instants = {instant.astimezone(UTC): instant for instant in _instants(wall, zone)}
    if not instants:
        raise _TimeError("does not exist: the clocks skipped it for daylight saving time", "Give the time in UTC.")
    if len(instants) > 1:
        hint = f"Write {' or '.join(each.isoformat() for each in instants.values())}."
        raise _TimeError("is ambiguous: it occurred twice when the clocks went back", hint)
    return next(iter(instants))


def _instants(wall: datetime, zone: tzinfo | None) -> Iterator[datetime]:
    """Yield the moments at which the zone's clocks showed this time, possibly the same one twice."""
    for fold in (0, 1):
        instant = wall.replace(tzinfo=zone, fold=fold).astimezone(UTC).astimezone(zone)
        if instant.replace(tzinfo=None) == wall:
            yield instant
