"""Times and targets, as people type and paste them."""

import random
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import pytest

from holdfast.common.times import format_time, parse_time
from holdfast.continuous.rules.targets import parse_target
from holdfast.errors import InvalidInputError
from holdfast.models.continuous import RecoveryTarget

NOW = datetime(2026, 12, 26, 19, 0, tzinfo=UTC)
BERLIN = ZoneInfo("Europe/Berlin")
TIMES = {
    "2026-12-26T13:09:30": [
        "14:09:30",
        " today at 2:09:30\u202fPM ",
        "2026-12-26 14:09:30",
        "2026-12-26 13:09:30Z",
        '"2026-12-26T13:09:30Z"',
        "2026-12-26T18:39:30+05:30",
        "2026-12-26T08:09:30\u221205",
        "20261226T130930Z",
        "14:09:30 CET",
        "5:09:30am PST",
        "8:09:30 ET",
        "yesterday 22:09:30 asia/tokyo",
        "15:09:30 UTC+2",
        "Sat, 26 Dec 2026 13:09:30 +0000",
        "2026-12-26 13:09:30 +0000 UTC m=+0.012",
        "2026-12-26 10:09:30 -0300 -03",
        "Sat Dec 26 01:09:30 PM UTC 2026",
        "Sat 2026-12-26 14:09:30 CET",
        "Dec 26 14:09:30",
        "December 26, 2026, 14:09:30 (UTC+01:00)",
        "[26/Dec/2026:13:09:30 +0000]",
        "2026/12/26 14:09:30",
        "26.12.2026 14:09:30",
        "1798290570",
        "5h50m30s ago",
        "5h50m30 ago",
        "1.79829057e+09",
        "12/26/2026, 2:09:30 PM",
        "26/12/2026 14:09:30",
        "Dec 26, 2026 @ 14:09:30.000",
        "2026-12-26 02:09:30-11:00",
        "14:14:30 -5 min",
        "14:09:30 UTC minus 1 hour",
        "14:09 + 30s",
    ],
    "2026-12-26T13:09:30.123456": ["I1226 14:09:30.123456", "2026-12-26T13:09:30.123456789Z", "1798290570.123456"],
    "2026-12-26T13:09:30.123": ["2026-12-26 14:09:30,123", "1798290570123"],
    "2026-12-26T13:00:00": ["14:00", "2pm", "2 p.m.", "6 hours ago"],
    "2026-12-25T13:00:00": ["yesterday 14:00", "2pm yesterday", "Friday 14:00", "1 day, 6 hours ago"],
    "2026-12-24T13:00:00": ["2 days ago 14:00", "2pm 2d ago", "2 days ago at 13:00 UTC", "14:00 last Thursday"],
    "2026-12-19T13:00:00": ["last saturday 14:00", "a week ago 14:00", "2026-12-19T06:00-07:00", "12/19 8:00 -0500"],
    "2026-12-25T23:00:00": ["12am", "midnight"],
    "2026-12-26T18:50:00": ["10m ago", "10 minutes ago", "-10m", "now-10m", "10m"],
    "2026-12-26T18:00:00": ["an hour ago"],
    "2026-12-26T18:30:00": ["half an hour ago", "7.30pm", "today at 7.30 p.m.", "6.30pm UTC"],
    "2026-12-26T18:45:00": ["a quarter of an hour ago"],
    "2026-12-26T17:30:00": ["an hour and a half ago", "1 and a half hours ago"],
    "2026-10-25T00:30:00": ["2026-10-25 02:30 CEST"],
    "2026-10-25T01:30:00": ["2026-10-25 02:30 CET"],
}


def test_every_spelling_of_a_time_gives_the_same_moment() -> None:
    for expected, texts in TIMES.items():
        for text in texts:
            assert parse_time(text, now=NOW, zone=BERLIN) == datetime.fromisoformat(f"{expected}Z"), text


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("23:50", "in the future"),
        ("2026-10-25 02:30", "occurred twice"),
        ("2026-03-29 02:30", "skipped"),
        ("2026-07-01 14:00 PST", "PDT was in effect"),
        ("9:00 IST", "several zones"),
        ("9:00 Europe/Berln", "unknown time zone"),
        ("03/04/2026 14:00", "day and month"),
        ("yesterday", "no time of day"),
        ("2026-12-26", "no time of day"),
        ("Fri 2026-12-26 14:00", "is a Saturday"),
        ("2026-02-30 14:00", "day .* range"),
        ("25:00", "hour must be"),
        ("14", "not a valid time"),
        ("14:00 15:00", "not a valid time"),
        ("14:00-15:00", "not a valid time"),
        ("yesterday 10:00-11:00", "end of a period"),
        ("yesterday 11:00-1:00", "end of a period"),
        ("yesterday 23:30-01:00", "end of a period"),
        ("yesterday 9am-11", "end of a period"),
        ("yesterday 14:32 -5", "minutes to subtract"),
        ("yesterday 14:32:10 -10", "minutes to subtract"),
        ("2 days ago 14:32:10 -10", "minutes to subtract"),
        ("yesterday 14:32 -5 foo", "unknown time zone"),
        ("last friday 14:00", "a week before"),
        ("last dec 26 14:00", "not a valid time"),
        ("2 hours ago 14:00", "not a valid time"),
        ("9h30", "time of day or an age"),
        ("now-1M", "months"),
        ("1.79829e+09", "too few digits"),
        ("25/12/26 14:00", "day and year"),
        ("3 months ago", "not a valid time"),
    ],
)
def test_a_time_that_names_no_single_past_moment_is_refused_with_the_cause(text: str, cause: str) -> None:
    with pytest.raises(InvalidInputError, match=cause):
        parse_time(text, now=NOW, zone=BERLIN)


def test_formatted_times_are_read_back_in_any_zone_and_season() -> None:
    chance = random.Random(1)
    names = ("Europe/Dublin", "America/Chicago", "America/Sao_Paulo", "Asia/Kathmandu", "Australia/Lord_Howe")
    for _ in range(300):
        zone = chance.choice([None, *map(ZoneInfo, names), timezone(timedelta(hours=-3.5))])
        moment = NOW - timedelta(seconds=chance.randrange(366 * 86_400))
        local = moment.astimezone(zone)
        for text in (format_time(moment, zone), local.isoformat(), f"{local:%a, %d %b %Y %I:%M:%S %p %z}"):
            assert parse_time(text, now=NOW, zone=zone) == moment, text


def test_what_people_add_to_a_time_never_makes_it_later() -> None:
    chance, read = random.Random(3), 0
    for _ in range(2000):
        zone = ZoneInfo(chance.choice(("Europe/Berlin", "Asia/Tokyo", "America/Denver")))
        start = (NOW - timedelta(minutes=chance.randrange(2880, 40_000))).astimezone(zone)
        end, minutes = start + timedelta(minutes=chance.randrange(1, 120)), chance.randrange(1, 60)
        day = chance.choice(
            (f"{start:%F}", f"{start:%b %d}", f"{start:%m/%d/%Y}", f"{start:%d/%m/%Y}", f"{start:%a %d %B}")
        )
        clock, dash = chance.choice(("%H:%M", "%-H:%M", "%-I:%M%p")), chance.choice(("-", " -", " - ", "\u2013"))
        earlier = start - timedelta(minutes=minutes)
        addition, meant = chance.choice(
            [
                ("", start),
                (f"{dash}{end:{clock}}", start),
                (f"{dash}{end:%H%M}", start),
                (f"{dash}{end:%H}h", start),
                (f" to {end:{clock}}", start),
                (f"{dash}{minutes}{chance.choice(('', 'm', ' min', ' mins', ' minutes'))}", earlier),
            ]
        )
        text = f"{day} {start:{clock}}{addition}"
        with suppress(InvalidInputError):
            moment = parse_time(text, now=NOW, zone=zone)
            assert moment <= meant if addition.endswith("h") else moment == meant, text
            read += 1
    assert read > 300


def test_garbled_text_is_refused_or_gives_a_past_time() -> None:
    chance = random.Random(2)
    samples = [text for texts in TIMES.values() for text in texts]
    refused = 0
    for _ in range(3000):
        text, other = chance.choices(samples, k=2)
        cut = chance.randrange(len(text))
        garbled = text[:cut] + chance.choice([other[cut:], *"09:-+/ \0\u0663"]) + text[cut + chance.randrange(3) :]
        try:
            assert parse_time(garbled, now=NOW, zone=BERLIN) <= NOW
        except InvalidInputError:
            refused += 1
    assert 0 < refused < 3000


def test_a_deleted_object_takes_its_own_namespace_or_the_only_one_of_the_command() -> None:
    def namespace(text: str, *given: str) -> str:
        target = parse_target(None, None, text, given, now=NOW, zone=UTC)
        assert target == RecoveryTarget(before_deletion="deploy/web", namespace=target.namespace if target else "")
        return target.namespace

    assert namespace("deploy/web", "shop") == namespace("deploy/shop/web", "a") == "shop"
    assert namespace(" deploy web") == namespace("deploy/web", "a,b") == namespace("deploy/web", "team-*") == ""


@pytest.mark.parametrize("options", [("14:00", 5, None), (None, 0, None), (None, None, "shop"), (None, None, "")])
def test_contradicting_or_malformed_options_are_refused(options: tuple[str | None, int | None, str | None]) -> None:
    with pytest.raises(InvalidInputError, match="usage"):
        parse_target(*options, now=NOW, zone=UTC)
