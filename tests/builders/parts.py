"""The parts of `make test-all`, which tests/durations.txt records. Run this module to share the files out again."""

import re
from collections import Counter
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest

COUNT = 13
DURATIONS = Path(__file__).parents[1] / "durations.txt"
UPDATE_VARIABLE = "HOLDFAST_UPDATE_DURATIONS"
_HEADER = "# Each slow file's part of `make test-all`, and its seconds on two cores. See README.md.\n"
# Quicker files have no line of their own, and share this one, in the first part.
OTHERS = "others"
_MIN_RECORDED_S = 10
# A file that takes this long starts first, or its part would wait for it alone.
_LONG_S = 120
# Files that share a stack or a server stay together. The check for unused permissions needs all of the first kind.
_SHARED = {
    "product": r"e2e/test_(\w+_on_stack|other_stores)\.py",
    "embedded": r"e2e/test_(embedded_\w+|node_uploads)\.py",
    "stores": r"interop/.+",
}


class Record(NamedTuple):
    part: int
    seconds: int


_UNRECORDED = Record(part=1, seconds=0)


def _unit_of(file: str) -> str:
    """`file` is relative to tests/."""
    return next((name for name, pattern in _SHARED.items() if re.fullmatch(pattern, file)), file)


def _unit_of_test(nodeid: str) -> str:
    return _unit_of(nodeid.partition("::")[0].removeprefix("tests/"))


def read_records(path: Path = DURATIONS) -> dict[str, Record]:
    lines = (line.split() for line in path.read_text().splitlines() if not line.startswith("#"))
    return {unit: Record(int(part), int(seconds)) for part, seconds, unit in lines}


def _write(records: Mapping[str, Record], path: Path = DURATIONS) -> None:
    lines = (f"{record.part} {record.seconds:4} {unit}\n" for unit, record in sorted(records.items()))
    path.write_text(_HEADER + "".join(lines))


@cache
def _record_of(unit: str) -> Record:
    return read_records().get(unit, _UNRECORDED)


def part_of(file: str) -> int:
    return _record_of(_unit_of(file)).part


def head_start_of(nodeid: str) -> int:
    """Return the seconds of the test's file if it is long, otherwise 0. Tests with more of them start earlier."""
    seconds = _record_of(_unit_of_test(nodeid)).seconds
    return seconds if seconds >= _LONG_S else 0


def share_out(durations: Mapping[str, int]) -> dict[str, Record]:
    """The longest units go first, each to the part that has the least so far."""
    records = {OTHERS: Record(1, durations[OTHERS])}
    loads = dict.fromkeys(range(1, COUNT + 1), 0) | {1: durations[OTHERS]}
    for unit, seconds in Counter(durations).most_common():
        if unit != OTHERS:
            part = min(loads, key=loads.__getitem__)
            records[unit] = Record(part, seconds)
            loads[part] += seconds
    return records


class OnePart:
    """A pytest plugin that does not even import the files of the other parts."""

    def __init__(self, part: int) -> None:
        self._part = part

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        if not collection_path.match("test_*.py"):
            return None
        return part_of(collection_path.relative_to(DURATIONS.parent).as_posix()) != self._part or None


class DurationRecorder:
    """A pytest plugin that updates the durations of the files that ran. Each stays in its part."""

    def __init__(self, path: Path = DURATIONS) -> None:
        self._path = path
        self._seconds: dict[str, float] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        unit = _unit_of_test(report.nodeid)
        self._seconds[unit] = self._seconds.get(unit, 0) + report.duration

    def pytest_sessionfinish(self) -> None:
        records = read_records(self._path)
        totals: dict[str, float] = {}
        for unit, seconds in self._seconds.items():
            name = unit if unit in records or seconds >= _MIN_RECORDED_S else OTHERS
            totals[name] = totals.get(name, 0) + seconds
        for name, seconds in totals.items():
            records[name] = Record(records.get(name, _UNRECORDED).part, round(seconds))
        _write(records, self._path)


if __name__ == "__main__":
    _write(share_out({unit: record.seconds for unit, record in read_records().items()}))
