"""Parse the period that a user passes with --from and --to."""

import re
from datetime import UTC, datetime, timedelta

from holdfast.errors import InvalidInputError
from holdfast.models.evidence import Period

_HINT = "Use a month (2026-10), a day (2026-10-01) or a time (2026-10-01T08:00Z)."
_MONTH = re.compile(r"[0-9]{4}-[0-9]{2}")
_DAY = re.compile(r"[0-9]{4}-?[0-9]{2}-?[0-9]{2}")
_TIME = re.compile(_DAY.pattern + r"[T ].{2,30}")


def parse_period(first: str, last: str) -> Period:
    """Return the period from the start of `first` to the end of `last`. Times without an offset are UTC.

    Raises InvalidInputError `period_invalid`.
    """
    start, end = _bounds(first)[0], _bounds(last)[1]
    if end <= start:
        text = f"the period must end after it starts: {first.strip()} to {last.strip()}"
        raise InvalidInputError("period_invalid", text, hint="Pass an earlier --from or a later --to.")
    return Period(start=start, end=end)


def elapsed(period: Period, now: datetime) -> Period:
    """Return the part of the period that is over. Raises InvalidInputError `period_invalid` if there is none."""
    if period.start >= now:
        text = f"the period starts in the future: {period.start:%Y-%m-%d %H:%M} UTC"
        raise InvalidInputError("period_invalid", text, hint="Pass an earlier --from.")
    return Period(start=period.start, end=min(period.end, now))


def _bounds(raw: str) -> tuple[datetime, datetime]:
    text = raw.strip().upper().replace(" UTC", "Z")
    invalid = InvalidInputError("period_invalid", f"{raw[:60]!r} is not a valid date", hint=_HINT)
    try:
        start = datetime.fromisoformat(f"{text}-01" if _MONTH.fullmatch(text) else text)
    except ValueError:
        raise invalid from None
    if not 1970 <= start.year < 3000:
        raise invalid
    start = start.astimezone(UTC) if start.tzinfo else start.replace(tzinfo=UTC)
    if _MONTH.fullmatch(text):
        return start, (start + timedelta(days=31)).replace(day=1)
    if _DAY.fullmatch(text):
        return start, start + timedelta(days=1)
    if _TIME.fullmatch(text):
        return start, start
    raise invalid
