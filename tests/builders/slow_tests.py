"""Decide which tests get the marker `slow`, so that `make test-rest` runs them instead of `make test`.

Run as a module, it reads the output of `pytest --durations=0` and prints lines for tests/slow.txt.
"""

import argparse
import re
import sys
from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from pathlib import Path

TESTS = Path(__file__).parents[1]
LINK = re.compile(r"\[`?([^\]`]+)`?\]\(([^)]+\.py)\)")
_FOLDER_CONTRACT = re.compile(r"contract/test_\w+_contract\.py::\w+\[(.*-)?(folder|file)[]-]")
_IN_MEMORY = re.compile(r"template/|unit/(?!common/node_scripts/|adapters/transports/|emulator/|runtime/workstation/)")
_DURATION = re.compile(r"^(\d+\.\d+)s (?:setup|call|teardown) +tests/([^\s\[]+)(.*)$")


@cache
def rules() -> dict[str, bool]:
    """Return whether the tests are slow, for each start of an id in tests/slow.txt."""
    lines = [line for line in (TESTS / "slow.txt").read_text().splitlines() if line and not line.startswith("#")]
    return {line.removeprefix("!"): not line.startswith("!") for line in lines}


@cache
def _cited_in_memory() -> frozenset[str]:
    cited = (f"{file}::{name}" for name, file in LINK.findall((TESTS / "guarantees.md").read_text()))
    return frozenset(each for each in cited if _IN_MEMORY.match(each))


def _listed_as_slow(test: str) -> bool | None:
    """Return the decision on a test, or None if there is none.

    A guarantee's tests in memory are never slow, and neither are the contracts on a data folder.
    """
    if test.partition("[")[0] in _cited_in_memory() or _FOLDER_CONTRACT.match(test):
        return False
    matching = [start for start in rules() if test.startswith(start)]
    return rules()[max(matching, key=len)] if matching else None


def is_slow(test: str) -> bool:
    """`test` is an id without the leading `tests/`."""
    return bool(_listed_as_slow(test))


def slower_than(seconds: float, report: Iterable[str]) -> dict[str, float]:
    """Return the undecided test functions whose cases together took longer than `seconds`, with their times."""
    totals: dict[str, float] = defaultdict(float)
    for line in report:
        if (found := _DURATION.match(line)) and _listed_as_slow(found[2] + found[3]) is None:
            totals[found[2]] += float(found[1])
    return {test: total for test, total in sorted(totals.items()) if total > seconds}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="list the test functions that took longer than this")
    slow = slower_than(parser.parse_args().seconds, sys.stdin)
    sys.stdout.writelines(f"{test}\n" for test in slow)
    sys.stderr.write(f"{len(slow)} test functions took {sum(slow.values()):.0f} s in total\n")


if __name__ == "__main__":
    main()
