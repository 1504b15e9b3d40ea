"""Formatting of sizes, durations and lines."""

import io

import pytest
from rich.console import Console

from holdfast.cli.output.render import echo, table
from holdfast.common.text.figures import duration_and_speed, human_bytes, human_seconds, human_speed, plural


@pytest.mark.parametrize(
    ("size", "text"),
    [
        (0, "0 B"),
        (999, "999 B"),
        (1000, "1.0 kB"),
        (7_036_960, "7.0 MB"),
        (2_147_483_648, "2.1 GB"),
        (5 * 10**12, "5.0 TB"),
    ],
)
def test_sizes_are_shown_in_decimal_units(size: int, text: str) -> None:
    assert human_bytes(size) == text


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(0, "0 s"), (7.0, "7 s"), (0.214, "0.21 s"), (3.14, "3.1 s"), (125, "2 min 05 s"), (3725, "1 h 02 min")],
)
def test_durations_are_rounded_to_a_useful_precision(seconds: float, text: str) -> None:
    assert human_seconds(seconds) == text


def test_speed_is_unknown_for_a_zero_duration() -> None:
    assert human_speed(10**8, 2) == "50 MB/s"
    assert human_speed(65_000, 1) == "65.0 kB/s"
    assert human_speed(10**8, 0) == "-"


def test_a_snapshot_that_the_nodes_clock_could_not_time_has_no_speed() -> None:
    assert duration_and_speed(10**8, 2) == "2 s, 50 MB/s"
    assert duration_and_speed(10**8, 0) == "less than a second"


def test_files_get_unwrapped_lines_without_trailing_spaces() -> None:
    written = io.StringIO()
    screen = Console(file=written, width=40, markup=False)
    echo(screen, "a line to copy " + "x" * 60)
    echo(screen, table(("A", "B"), [("[brackets] stay", "")]), indent=2)
    assert written.getvalue() == f"a line to copy {'x' * 60}\n  A                B\n  [brackets] stay\n"


def test_only_a_count_of_one_is_singular() -> None:
    assert [plural(count, "older backup") for count in (0, 1, 2)] == [
        "0 older backups",
        "1 older backup",
        "2 older backups",
    ]
