"""Parse one field of a cron expression into a set of values."""

import re
from dataclasses import dataclass, replace
from typing import NamedTuple

from holdfast.errors import InvalidInputError

WEEKDAYS = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")
_MONTHS = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_ITEM = re.compile(r"(\*|[0-9A-Z]+)(?:-([0-9A-Z]+))?(?:/([0-9]{1,4}))?")


@dataclass(frozen=True)
class Field:
    """The syntax of a field.

    `names` stand for consecutive values, starting at `first_named_value`. If ranges may wrap around (Friday to Monday),
    `wrap_modulus` is the number of distinct values; otherwise it is 0. `open_steps` allows a step without a range,
    such as "5/15", which only EventBridge defines.
    """

    label: str
    low: int
    high: int
    names: tuple[str, ...] = ()
    first_named_value: int = 0
    wrap_modulus: int = 0
    open_steps: bool = False

    def values(self, text: str) -> frozenset[int]:
        """Return the matching values. Raises InvalidInputError `cron_invalid`, naming the field and the part."""
        values: set[int] = set()
        for item in text.upper().split(","):
            values.update(self._item(item))
        return frozenset(value % self.wrap_modulus for value in values) if self.wrap_modulus else frozenset(values)

    @property
    def all_values(self) -> frozenset[int]:
        return self.values("*")

    def _item(self, item: str) -> list[int]:
        match = _ITEM.fullmatch(item)
        if match is None:
            raise self.error(item, "is not a number, range, list or step")
        start, end, step_text = match.groups()
        step = self._step(step_text, item)
        if start == "*":
            if end is not None:
                raise self.error(item, "mixes * with a range")
            return list(range(self.low, self.high + 1, step))
        first = self._number(start)
        if end is not None:
            return self._range(first, self._number(end), step, item)
        if step_text is None:
            return [first]
        if not self.open_steps:
            raise self.error(item, "has a step without a range", f"write {start}-{self.high}/{step_text}")
        return list(range(first, self.high + 1, step))

    def _range(self, first: int, last: int, step: int, item: str) -> list[int]:
        if first <= last:
            return list(range(first, last + 1, step))
        if not self.wrap_modulus:
            raise self.error(item, "runs backwards", f"write {first}-{self.high},{self.low}-{last}")
        return list(range(first, first + (last - first) % self.wrap_modulus + 1, step))

    def _step(self, text: str | None, item: str) -> int:
        """Parse a step. It must fit the field's range, because "*/90" would not mean every 90 minutes."""
        if text is None:
            return 1
        size = self.wrap_modulus or self.high - self.low + 1
        if not 1 <= int(text) <= size:
            raise self.error(
                item, f"has a step outside 1-{size}", 'for other intervals use `rate`, for example "90 minutes"'
            )
        return int(text)

    def _number(self, text: str) -> int:
        if text in self.names:
            return self.names.index(text) + self.first_named_value
        if not text.isdecimal():
            raise self.error(text, "is not a number or a three-letter name" if self.names else "is not a number")
        # Four digits are enough for a year. The limit keeps int() from parsing huge input.
        if len(text) > 4 or not self.low <= int(text) <= self.high:
            hint = f"{self.first_named_value} is {self.names[0]} here" if self.names else ""
            raise self.error(text, f"is outside {self.low}-{self.high}", hint)
        return int(text)

    def error(self, part: str, why: str, hint: str = "") -> InvalidInputError:
        return InvalidInputError("cron_invalid", f"{self.label}: {part[:40]!r} {why}", hint=hint)


MINUTE = Field("minute", 0, 59)
HOUR = Field("hour", 0, 23)
DAY = Field("day of the month", 1, 31)
MONTH = Field("month", 1, 12, _MONTHS, first_named_value=1)
# crontab(5): 0 and 7 are both Sunday. EventBridge: 1 is Sunday, 7 is Saturday.
CRON_WEEKDAY = Field("day of the week", 0, 7, WEEKDAYS, wrap_modulus=7)


class EventBridgeFields(NamedTuple):
    minute: Field
    hour: Field
    day: Field
    month: Field
    weekday: Field
    year: Field


EVENTBRIDGE_FIELDS = EventBridgeFields(
    minute=replace(MINUTE, open_steps=True),
    hour=replace(HOUR, open_steps=True),
    day=replace(DAY, open_steps=True),
    month=replace(MONTH, open_steps=True),
    weekday=Field("day of the week", 1, 7, WEEKDAYS, first_named_value=1),
    year=Field("year", 1970, 2199, open_steps=True),
)


def days_exist(days: frozenset[int], months: frozenset[int], *, leap_year: bool) -> bool:
    """Return whether any of the days exists in any of the months."""
    longest = {2: 29 if leap_year else 28, 4: 30, 6: 30, 9: 30, 11: 30}
    return any(min(days) <= longest.get(month, 31) for month in months)
