"""The parts of `make test-all` leave out no test, and the workflows leave out no part."""

from collections import Counter
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders import parts
from builders.slow_tests import TESTS

FILES = sorted(path.relative_to(TESTS).as_posix() for path in TESTS.rglob("test_*.py"))
NUMBERS = list(range(1, parts.COUNT + 1))


def jobs_of(workflow: str) -> Any:
    return yaml.safe_load((TESTS.parent / ".github/workflows" / workflow).read_text())["jobs"]


def test_each_file_is_collected_by_exactly_one_part_even_if_it_is_new() -> None:
    for file in (*FILES, "scenario/test_new.py"):
        ignored = [parts.OnePart(number).pytest_ignore_collect(TESTS / file) for number in NUMBERS]
        assert Counter(ignored) == {None: 1, True: parts.COUNT - 1}, file


def test_the_check_for_unused_permissions_has_all_its_files_in_one_part() -> None:
    files = [file for file in FILES if file.endswith("_on_stack.py")]
    assert len({parts.part_of(file) for file in (*files, "e2e/test_other_stores.py", "e2e/test_new_on_stack.py")}) == 1


def test_the_longest_files_get_parts_of_their_own() -> None:
    long = {f"long_{number}": 600 for number in NUMBERS[1:]}
    records = parts.share_out({parts.OTHERS: 200, "a": 200, "b": 200, **long})
    assert sorted(records[file].part for file in long) == NUMBERS[1:]
    assert {records[file].part for file in (parts.OTHERS, "a", "b")} == {1}


def test_each_record_names_a_file_that_exists() -> None:
    recorded = {name for name in parts.read_records() if name.endswith(".py")}
    assert recorded <= set(FILES), "update tests/durations.txt"


def test_a_run_records_its_durations_and_moves_no_file(tmp_path: Path) -> None:
    path = tmp_path / "durations.txt"
    path.write_text("1 50 others\n3 70 test_old.py\n2 90 test_not_run.py\n")
    recorder = parts.DurationRecorder(path)
    for file, seconds in (("old", 2), ("old", 3), ("new", 40), ("quick", 1), ("brief", 2)):
        nodeid = f"tests/test_{file}.py::test"
        recorder.pytest_runtest_logreport(
            pytest.TestReport(nodeid, ("", 0, ""), {}, "passed", None, "call", duration=seconds)
        )
    recorder.pytest_sessionfinish()
    assert parts.read_records(path) == {
        "others": (1, 3),
        "test_new.py": (1, 40),
        "test_not_run.py": (2, 90),
        "test_old.py": (3, 5),
    }


@pytest.mark.parametrize(("workflow", "job"), [("ci.yaml", "nightly"), ("release.yaml", "tests")])
def test_the_workflow_runs_every_part(workflow: str, job: str) -> None:
    (called,) = jobs_of(jobs_of(workflow)[job]["uses"].rpartition("/")[2]).values()
    assert called["strategy"]["matrix"] == {"part": NUMBERS}
    assert called["with"]["target"] == "test-all PART=${{ matrix.part }}"


def test_a_release_waits_for_the_tests() -> None:
    assert "tests" in jobs_of("release.yaml")["wheel"]["needs"]
