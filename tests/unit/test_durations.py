"""Every option and field reads a duration in the same way."""

import random
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

import pytest

from builders.specs import cluster_spec
from holdfast.cli.duration_option import duration_parser
from holdfast.common.schedules.schedule import rate_expression
from holdfast.common.times import parse_time
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.drill_schedule import DrillSpec
from holdfast.models.durations import parse_duration
from holdfast.models.retention import RetentionSpec
from holdfast.restore.objects.request import parse_timeout

NOW = datetime(2026, 12, 26, 19, 0, tzinfo=UTC)
SPELLINGS = {
    604_800: ("w", "wk", "wks", "week", "Weeks"),
    86_400: ("d", "day", "DAYS"),
    3600: ("h", "H", "hr", "hrs", "hour", "hours"),
    60: ("m", "min", "mins", "minute", "Minutes"),
    1: ("s", "sec", "secs", "second", "seconds"),
}


def _rate_seconds(text: str) -> float:
    number, unit = rate_expression(text)[len("rate(") : -1].split()
    return timedelta(**{f"{unit.removesuffix('s')}s": int(number)}).total_seconds()


READERS: dict[str, Callable[[str], float | None]] = {
    "--at": lambda text: (NOW - parse_time(f"{text} ago", now=NOW, zone=UTC)).total_seconds(),
    "--ready-timeout": parse_timeout,
    "--timeout": duration_parser("s", 86_400),
    "continuous.keep": lambda text: ContinuousSpec(keep=text).window.total_seconds(),
    "schedule.rate": _rate_seconds,
    "schedule.flexible_minutes": lambda text: 60 * _window(rate="1 day", flexible_minutes=text),
    "drill.target_seconds": lambda text: DrillSpec.model_validate({"target_seconds": text}).target_seconds,
}


def _window(**schedule: str) -> int:
    spec = cluster_spec(schedule=schedule).schedule
    assert spec
    return spec.flexible_minutes


def _random_duration(chance: random.Random) -> tuple[str, int]:
    units = sorted(chance.sample(sorted(SPELLINGS), chance.randint(1, 4)), reverse=True)
    parts = [(chance.randrange(13), unit) for unit in units]
    gap, separator = chance.choice(("", " ", "\u00a0 ")), chance.choice(("", " ", ",", ", ", " and ", ", and "))
    text = separator.join(f"{number}{gap}{chance.choice(SPELLINGS[unit])}" for number, unit in parts)
    return text, sum(number * unit for number, unit in parts)


@pytest.mark.parametrize("name", READERS)
def test_every_option_and_field_accepts_every_spelling(name: str) -> None:
    texts = ("90m", " 90 Min ", "1h30m", "1h 30m", "1h30", "1.5h", "1h30m0s", "5400s", "an hour and 30 minutes")
    assert {text: READERS[name](text) for text in texts} == dict.fromkeys(texts, 5400)


def test_a_field_in_days_takes_a_duration_only_if_it_is_whole_days() -> None:
    assert RetentionSpec.model_validate({"keep_days": "2 weeks"}).keep_days == duration_parser("d", 99)("14") == 14
    with pytest.raises(ValueError, match="not a whole number of days"):
        RetentionSpec.model_validate({"keep_days": "6m"})


def test_the_default_start_window_does_not_depend_on_the_spelling_of_the_rate() -> None:
    assert _window(rate="30m") == _window(rate="rate(30 minutes)") == _window(rate="0.5h") == 0
    assert _window(rate="1h 30 minutes") == _window(rate="90 minutes") > 0


@pytest.mark.parametrize(
    "text", ["", "h", "90", "-5m", "500ms", "1 month", "1y", "1,5h", "1e3s", "1d2", "9" * 99 + "w"]
)
def test_what_is_not_one_clear_duration_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"duration|has no unit"):
        parse_duration(text)


def test_generated_durations_are_read_exactly_and_survive_being_stored() -> None:
    chance = random.Random(1)
    for _ in range(1000):
        text, seconds = _random_duration(chance)
        assert parse_timeout(text) == READERS["--at"](text) == seconds, text
        if seconds >= 3600:
            stored = ContinuousSpec(keep=text).model_dump_json()
            assert ContinuousSpec.model_validate_json(stored).window.total_seconds() == seconds, text


def test_garbled_durations_are_read_or_refused_with_a_message() -> None:
    chance, messages = random.Random(2), []
    for _ in range(3000):
        text, _ = _random_duration(chance)
        cut = chance.randrange(len(text))
        garbled = text[:cut] + chance.choice([*".,-+/e_ a\0\u0663\u00b2", "9" * 30, ""]) + text[cut + 1 :]
        try:
            assert parse_duration(garbled) >= timedelta()
        except ValueError as error:
            messages.append(str(error))
    assert 0 < len(messages) < 3000
    assert all("duration" in each or "has no unit" in each for each in messages)
