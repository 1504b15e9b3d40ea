"""Parse and format times as people type and paste them. As in `datetime`, the zone None is this machine's.

Examples: `14:09:30`, `2pm`, `2 days ago 14:00`, `10m ago`, `14:32 -5m`, `2026-11-20 14:09 Europe/Berlin`, or a
timestamp from kubectl or a log.
"""

import re
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from holdfast.errors import InvalidInputError
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.durations import parse_duration

_MAX_LENGTH = 100
_EXAMPLES = "Use a time such as 14:09:30, 'yesterday 14:00', '10m ago' or 2026-11-20T14:09:30Z."
_MONTHS = (
    *("january", "february", "march", "april", "may", "june"),
    *("july", "august", "september", "october", "november", "december"),
)
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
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

_AGE = re.compile(r"(?P<minus>now ?-|-)? ?(?P<duration>.+?),? ?(?P<ago>ago)?")
_DAYS_AGO = re.compile(r"(?<![\w:.+-])((?:\d+ ?|an? )[a-z]+) ago\b")
_SHIFT = re.compile(r"(?P<time>.+) (?P<sign>[+-]|minus |plus ) ?(?P<duration>.*[a-z])")
_EPOCH = re.compile(r"@?(\d{10})(?:\.(\d{1,9})|(\d{3}|\d{6}|\d{9}))?")
_IN_UTC = re.compile(r"\b(2\d{3}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")
_FLOAT_EPOCH = re.compile(r"\d\.(\d+)e\+?0?9")
# Go adds the zone's name to an offset of four digits.
_OFFSET = re.compile(r"(?:utc ?|gmt ?)?([+-])(\d{1,2}?):?([0-5]\d)?(?:(?<=\d{4}) ([a-z]{3,5}|[+-]\d{2,4}))?")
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
        r"(?P<one>\d\d?)[/-](?P<other>\d\d?)(?:[/-](?P<year>\d{4}|\d\d))?",
        r"[iwef](?P<month>\d\d)(?P<day>\d\d)",  # klog
        rf"{_DAY}[ /-]{_MONTH}(?:[ /-](?P<year>\d{{4}}))?",
        rf"{_MONTH} {_DAY}(?: (?P<year>\d{{4}}))?",
    )
)
# Rewrites that put a space between the date and the time, and drop what says nothing about either.
_REWRITES = (
    (r"^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)", r"\1-\2-\3 \4:\5:\6"),
    (r"(?<=-\d\d)[t_](?=\d)|(?<=/\d{4}):", " "),
    (r" m=[+-][\d.]+$|\b(?:at|on)\b| @ |[()]|,(?!\d)", " "),
    (r"(?<![\d:.])(\d\d?)\.(\d\d)(?= ?[ap]\.?m\b)", r"\1:\2"),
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
        if re.search(r"now ?- ?\d+M\b", text):
            raise _TimeError("is ambiguous: in Grafana and Kibana, M means months", "Write minutes or days.")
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


def with_local_times(text: str, zone: tzinfo | None) -> str:
    """Add the local time to each time in UTC that `format_time` wrote into a text, where the two differ."""

    def with_local(match: re.Match[str]) -> str:
        moment = datetime.fromisoformat(match[1]).replace(tzinfo=UTC)
        if not moment.astimezone(zone).utcoffset():
            return match[0]
        return f"{format_time(moment, zone)} = {moment:%H:%M:%S} UTC"

    return _IN_UTC.sub(with_local, text)


def _normalized(text: str) -> str:
    plain = re.sub("[\u2010-\u2015\u2212]", "-", text.lower())
    return " ".join(plain.split()).strip(" ,\"'`[]\u2018\u2019\u201c\u201d")


def _parse(text: str, now: datetime, zone: tzinfo | None) -> datetime:
    if text == "now":
        return now
    if (age := _age(text)) is not None:
        return now - age
    if epoch := _EPOCH.fullmatch(_without_exponent(text)):
        return datetime.fromtimestamp(int(epoch[1]), UTC).replace(microsecond=_microseconds(epoch[2] or epoch[3]))
    if (shift := _SHIFT.fullmatch(text)) and (duration := _duration(shift["duration"])) is not None:
        moment = _parse(shift["time"], now, zone).astimezone(UTC)
        return moment - duration if shift["sign"] in ("-", "minus ") else moment + duration
    return _on_the_clock(text, now, zone)


def _duration(text: str) -> timedelta | None:
    try:
        return parse_duration(text)
    except ValueError:
        return None


def _age(text: str) -> timedelta | None:
    match = _AGE.fullmatch(text)
    age = _duration(match["duration"]) if match else None
    if match and age is not None and text[-1].isdigit() and not match["minus"]:
        raise _TimeError("is ambiguous: it can be a time of day or an age", "Write it as in 14:30 or '1h30m ago'.")
    return age


def _without_exponent(text: str) -> str:
    """Rewrite a Unix time such as zap's 1.798290570123e+09. With fewer digits, it may have been rounded up."""
    match = _FLOAT_EPOCH.fullmatch(text)
    if match and len(match[1]) < 8:
        raise _TimeError("has too few digits to name a second", "Paste the whole timestamp.")
    return f"{Decimal(text):f}"[:20] if match else text


def _on_the_clock(text: str, now: datetime, zone: tzinfo | None) -> datetime:
    is_iso = re.search(r"\dt\d", text) is not None
    for pattern, replacement in _REWRITES:
        text = re.sub(pattern, replacement, text)
    text = _DAYS_AGO.sub(_as_one_word, text)
    clock = _CLOCK.search(text)
    if clock is None:
        _day(text.strip(), now.astimezone(zone).date())
        raise _TimeError("has no time of day")
    day, zone_name = _day_and_zone(text[: clock.start()].split(), text[clock.end() :].split())
    if not is_iso:
        _require_clear_offset(zone_name, clock, day)
    named = _named_zone(zone_name) if zone_name else zone
    if named is None and zone_name:
        return _in_abbreviated_zone(zone_name, day, _time(clock), now, zone)
    wall = datetime.combine(_day(day, now.astimezone(named).date()), _time(clock))
    return _only_instant(wall, named)


def _as_one_word(days_ago: re.Match[str]) -> str:
    """Turn `2 days ago` into `2_days_ago`, so that its parts pass for neither a time of day nor a zone."""
    age = _duration(days_ago[1])
    if age is None or age % timedelta(days=1):
        raise _TimeError
    return f"{age.days}_days_ago"


def _require_clear_offset(name: str, clock: re.Match[str], day: str) -> None:
    """Refuse an offset that may be the end of a period, as in 10:00-11:00, or minutes to subtract, as in 14:32 -5.

    Read as an offset, either would give a time that is hours too late.
    """
    match = re.fullmatch(r"-(\d\d?)(?:(:?)(\d\d))?", name)
    has_date = re.search(r"\d", day) is not None and not day.endswith("_ago")
    if match is None or (clock[3] and len(match[1]) == 2 and (match[3] or has_date)):  # as programs print it
        return
    start = _time(clock)
    length = (int(match[1]) * 60 + int(match[3] or 0) - start.hour * 60 - start.minute) % (24 * 60)
    longest = 12 * 60 if match[2] else 2 * 60
    if len(match[1]) < 2 or not match[3] or length <= longest or (clock[5] and match[2]):
        raise _TimeError(
            f"is ambiguous: {name} can be an offset from UTC, the end of a period, or minutes to subtract",
            f"Give one time. Write a zone as in UTC{name}, and a difference as in '14:32 -5m'.",
        )


def _day_and_zone(before: list[str], after: list[str]) -> tuple[str, str]:
    """Sort the words before and after the time of day. The zone comes after it."""
    day = [word for word in after if not (_named_zone(word) or _is_abbreviation(word))]
    return " ".join((*before, *day)), " ".join(word for word in after if word not in day)


def _is_abbreviation(word: str) -> bool:
    is_date = word in ("today", "yesterday", "last") or any(name.startswith(word) for name in (*_MONTHS, *_WEEKDAYS))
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
    if days_ago := re.fullmatch(r"(\d+)_days_ago", text):
        return today - timedelta(days=int(days_ago[1]))
    first, _, rest = text.removeprefix("last ").partition(" ")
    weekday = next((number for number, name in enumerate(_WEEKDAYS) if first in (name, name[:3])), None)
    if weekday is None:
        return _date(text, today)
    days = (today.weekday() - weekday) % 7
    if text.startswith("last ") and not rest:
        if days == 1:
            raise _TimeError("is ambiguous: it can be yesterday or a week before", "Write yesterday, or the date.")
        days = days or 7
    day = _date(rest, today) if rest else today - timedelta(days=days)
    if day.weekday() != weekday:
        raise _TimeError(f"contradicts itself: {day} is a {_WEEKDAYS[day.weekday()].title()}", "Correct the date.")
    return day


def _date(text: str, today: date) -> date:
    match = next(filter(None, (pattern.fullmatch(text) for pattern in _DATES)), None)
    if match is None:
        raise _TimeError
    month, day = _month_and_day(match)
    # Without a year, tomorrow is more likely a mistake in the zone than a day of last year.
    is_last_year = month > today.month + 1
    return date(int(match.groupdict().get("year") or today.year - is_last_year), month, day)


def _month_and_day(match: re.Match[str]) -> tuple[int, int]:
    if "month" in match.groupdict():
        name = match["month"]
        return int(name) if name.isdigit() else [each[:3] for each in _MONTHS].index(name[:3]) + 1, int(match["day"])
    month, day = sorted((int(match["one"]), int(match["other"])))
    if month != day and day <= len(_MONTHS):
        raise _TimeError("has a date in which day and month can be confused", "Write the date as YYYY-MM-DD.")
    if match["year"] and len(match["year"]) < 4:
        raise _TimeError("has a date in which day and year can be confused", "Write the date as YYYY-MM-DD.")
    return month, day


def _named_zone(name: str) -> tzinfo | None:
    if name in ("z", "utc", "gmt", "zulu"):
        return UTC
    if offset := _OFFSET.fullmatch(name):
        size = timedelta(hours=int(offset[2]), minutes=int(offset[3] or 0))
        signed = -size if offset[1] == "-" else size
        if offset[4] and (usual := _offsets_called(offset[4])) and signed not in usual:
            raise _TimeError(f"contradicts itself: {offset[4].upper()} has another offset", "Give only one of them.")
        return timezone(signed) if size <= timedelta(hours=14) else None
    key = _REGIONS.get(name) or (_zone_keys().get(name) if "/" in name else None)
    return ZoneInfo(key) if key else None


def _offsets_called(name: str) -> set[timedelta | None]:
    """Return the offsets that a zone's abbreviation can stand for, or none if it is unknown."""
    if fixed := (None if name in _REGIONS else _named_zone(name)):
        return {fixed.utcoffset(None)}
    keys = re.findall(r"\w+/\w+", _ABBREVIATIONS.get(name) or _AMBIGUOUS.get(name, ""))
    seasons = (datetime(2025, month, 1, tzinfo=ZoneInfo(key)) for key in keys for month in (1, 7))
    return {each.utcoffset() for each in seasons if each.tzname() == name.upper()}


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


def target_options(target: RecoveryTarget) -> str:
    """Return the command-line options that name a target."""
    if target.before_deletion:
        kind, _, name = target.before_deletion.partition("/")
        return f"--before-deletion {'/'.join(filter(None, (kind, target.namespace, name)))}"
    if target.at:
        return f"--at {target.at.isoformat().replace('+00:00', 'Z')}"
    return "--at latest" if target.newest else f"--revision {target.revision}"
