"""Compute when an EventBridge schedule fires.

Source: EventBridge Scheduler user guide, "Schedule types" and "Time zones". A time that is skipped by a daylight saving
change does not fire. A time that is repeated fires only once. A data folder's scheduler makes a skipped time up.
"""

from calendar import isleap, monthrange
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from functools import cached_property, lru_cache
from itertools import pairwise
from zoneinfo import ZoneInfo

from holdfast.common.schedules.cron_fields import EVENTBRIDGE_FIELDS

_UNITS = {"minute": timedelta(minutes=1), "hour": timedelta(hours=1), "day": timedelta(days=1)}
# How far to search for a firing. Any eight years contain every date, even 29 February (2100 is not a leap year).
_HORIZON = timedelta(days=8 * 366 + 1)
# How far ahead to search for the longest gap. A year includes every month and weekday.
_YEAR_AHEAD = timedelta(days=370)
_COMMON_YEAR = 2027


@dataclass(frozen=True)
class Rate:
    """A rate such as `rate(6 hours)`. Only the interval is known, not when AWS started counting."""

    interval: timedelta

    @property
    def max_per_day(self) -> int:
        return timedelta(days=1) // self.interval

    @property
    def per_day(self) -> float:
        return timedelta(days=1) / self.interval

    def shortest_span(self, count: int) -> timedelta:
        return self.interval * count


@dataclass(frozen=True)
class Cron:
    """A validated `cron(minute hour day-of-month month day-of-week year)` in a time zone."""

    fields: tuple[str, str, str, str, str, str]
    timezone: str
    makes_up_skipped: bool = False  # a time that daylight saving skips fires when it would have come

    @cached_property
    def _times(self) -> tuple[time, ...]:
        hours, minutes = (
            EVENTBRIDGE_FIELDS.hour.values(self.fields[1]),
            EVENTBRIDGE_FIELDS.minute.values(self.fields[0]),
        )
        return tuple(time(hour, minute) for hour in sorted(hours) for minute in sorted(minutes))

    @cached_property
    def _months(self) -> frozenset[int]:
        return EVENTBRIDGE_FIELDS.month.values(self.fields[3])

    @cached_property
    def _years(self) -> frozenset[int]:
        return EVENTBRIDGE_FIELDS.year.values(self.fields[5])

    @cached_property
    def _zone(self) -> ZoneInfo:
        return ZoneInfo(self.timezone)

    @property
    def max_per_day(self) -> int:
        """The number of firings on a matching day."""
        return len(self._times)

    @property
    def per_day(self) -> float:
        """The average number of firings a day, in a common year that matches."""
        return self.max_per_day * _matching_days(Cron((*self.fields[:5], "*"), self.timezone)) / 365

    def matching_days(self, year: int) -> int:
        return sum(map(self._fires_on, _days_from(date(year, 1, 1), 365 + isleap(year))))

    def shortest_span(self, count: int) -> timedelta:
        """Return the shortest total length of `count` consecutive intervals, assuming that every day matches."""
        minutes = [each.hour * 60 + each.minute for each in self._times]
        days, remainder = divmod(count, len(minutes))
        later = [*minutes[remainder:], *(minute + 24 * 60 for minute in minutes[:remainder])]
        return timedelta(days=days, minutes=min(end - start for start, end in zip(minutes, later, strict=True)))

    def last_firing(self, until: datetime) -> datetime | None:
        """Return the last firing at or before `until`."""
        return next(self._past_firings(until), None)

    def next_firing(self, after: datetime) -> datetime | None:
        """Return the first firing after `after`, or None."""
        for day in _days_from(after.astimezone(self._zone).date(), _HORIZON.days):
            moments = (self._to_utc(day, each) for each in self._times) if self._fires_on(day) else ()
            firing = next((moment for moment in moments if moment is not None and moment > after), None)
            if firing is not None:
                return firing
        return None

    def count(self, after: datetime, until: datetime, *, limit: int) -> int:
        """Count the firings in (after, until], up to `limit`."""
        total = 0
        for moment in self._past_firings(until):
            if moment <= after or total == limit:
                break
            total += 1
        return total

    def longest_gap(self, now: datetime) -> timedelta | None:
        """Return the longest gap between firings in the coming year, or None if there are fewer than two."""
        return _longest_gap(self, now.astimezone(self._zone).date())

    def longest_gap_from(self, first: date) -> timedelta | None:
        days = [day for day in _days_from(first, _YEAR_AHEAD.days) if self._fires_on(day)]
        times = [datetime.combine(first, each) for each in self._times]
        within = [later - earlier for earlier, later in pairwise(times)]
        overnight = timedelta(days=1) - (times[-1] - times[0])
        between = [(later - earlier - timedelta(days=1)) + overnight for earlier, later in pairwise(days)]
        gaps = [*(within if days else []), *between]
        return max(gaps) if gaps else None

    def _past_firings(self, until: datetime) -> Iterator[datetime]:
        """Yield the firings at or before `until`, newest first."""
        day = until.astimezone(self._zone).date() + timedelta(days=1)
        end = day - _HORIZON
        while day > end:
            if self._fires_on(day):
                for each in reversed(self._times):
                    moment = self._to_utc(day, each)
                    if moment is not None and moment <= until:
                        yield moment
                        end = day - _HORIZON
            day -= timedelta(days=1)

    def _to_utc(self, day: date, at: time) -> datetime | None:
        """Convert a local time to UTC; None if daylight saving skips it."""
        local = datetime.combine(day, at, self._zone)
        moment = local.astimezone(UTC)
        round_trip = moment.astimezone(self._zone)
        exists = (round_trip.hour, round_trip.minute) == (at.hour, at.minute)
        return moment if exists or self.makes_up_skipped else None

    def _fires_on(self, day: date) -> bool:
        if day.month not in self._months or day.year not in self._years:
            return False
        if self.fields[2] == "?":
            return _matches_weekday(self.fields[4], day)
        return _matches_day(self.fields[2], day)


@lru_cache(maxsize=128)  # a scheduler adds an entry of 16 kB for each expression and day
def _longest_gap(schedule: Cron, first: date) -> timedelta | None:
    """Cache the gap per expression and day: a thousand clusters share a handful of expressions."""
    return schedule.longest_gap_from(first)


@lru_cache(maxsize=1024)
def _matching_days(schedule: Cron) -> int:
    return schedule.matching_days(_COMMON_YEAR)


def parse_expression(expression: str, timezone: str) -> Cron | Rate:
    """Parse the already validated expression of a ScheduleRequest."""
    inside = expression.partition("(")[2].removesuffix(")")
    if expression.startswith("rate("):
        number, unit = inside.split()
        return Rate(int(number) * _UNITS[unit.removesuffix("s")])
    minute, hour, day, month, weekday, year = inside.split()
    return Cron((minute, hour, day, month, weekday, year), timezone)


def _days_from(first: date, count: int) -> Iterator[date]:
    return (first + timedelta(days=offset) for offset in range(count))


def _matches_day(field: str, day: date) -> bool:
    last = monthrange(day.year, day.month)[1]
    if field == "L":
        return day.day == last
    if field == "LW":
        return day == _nearest_working_day(day.replace(day=last))
    if field.endswith("W"):
        number = int(field[:-1])
        return number <= last and day == _nearest_working_day(day.replace(day=number))
    return day.day in EVENTBRIDGE_FIELDS.day.values(field)


def _nearest_working_day(day: date) -> date:
    """Return the nearest day from Monday to Friday within the same month."""
    last = monthrange(day.year, day.month)[1]
    if day.isoweekday() == 6:
        return day - timedelta(days=1) if day.day > 1 else day + timedelta(days=2)
    if day.isoweekday() == 7:
        return day + timedelta(days=1) if day.day < last else day - timedelta(days=2)
    return day


def _matches_weekday(field: str, day: date) -> bool:
    """Match a weekday field: 1 is Sunday, `L` is Saturday, `5L` is the last Thursday, `2#1` is the first Monday."""
    number = day.isoweekday() % 7 + 1
    if field == "L":
        return number == 7
    if "#" in field:
        name, _, nth = field.partition("#")
        return number in EVENTBRIDGE_FIELDS.weekday.values(name) and (day.day - 1) // 7 + 1 == int(nth)
    if field.endswith("L"):
        return (
            number in EVENTBRIDGE_FIELDS.weekday.values(field[:-1]) and day.day + 7 > monthrange(day.year, day.month)[1]
        )
    return number in EVENTBRIDGE_FIELDS.weekday.values(field)
