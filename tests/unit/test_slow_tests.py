"""`make test` and `make test-rest` share the tests between them, as tests/slow.txt says."""

import itertools
import re
import shlex

import pytest
from _pytest.mark.expression import Expression

from builders.slow_tests import TESTS, is_slow, rules, slower_than


def selection_of(target: str) -> Expression:
    variable = {"test": "FIRST", "test-rest": "REST"}[target]
    makefile = (TESTS.parent / "Makefile").read_text()
    assert re.search(rf"^{target}:.*\n(\t.*\n)*\t.* suite .*\$\({variable}\)", makefile, re.MULTILINE)
    (options,) = re.findall(rf"^{variable} := (.*)", makefile, re.MULTILINE)
    flag, expression = shlex.split(options)
    assert flag == "-m"
    return Expression.compile(expression)


@pytest.mark.parametrize(("slow", "exhaustive"), list(itertools.product([False, True], repeat=2)))
def test_each_test_runs_in_exactly_one_part_unless_it_is_exhaustive(*, slow: bool, exhaustive: bool) -> None:
    def has_marker(name: str, /, **_: object) -> bool:
        return {"slow": slow, "exhaustive": exhaustive}[name]

    parts = [target for target in ("test", "test-rest") if selection_of(target).evaluate(has_marker)]
    assert parts == ([] if exhaustive else ["test-rest" if slow else "test"])


def test_each_line_names_a_folder_a_file_or_a_test() -> None:
    def exists(start: str) -> bool:
        path, _, name = start.partition("[")[0].partition("::")
        return (TESTS / path).exists() and (not name or f"def {name}" in (TESTS / path).read_text())

    assert [start for start in rules() if not exists(start)] == [], "update tests/slow.txt"


@pytest.mark.parametrize(
    ("test", "expected"),
    [
        ("scenario/test_new.py::test_anything", True),
        ("scenario/test_every_driver.py::test_anything", False),
        ("contract/test_new_contract.py::test_anything[folder-1]", False),
        ("contract/test_new_contract.py::test_a_folder[dynamodb]", True),
        ("unit/backup/test_new.py::test_anything", False),
        ("unit/restore/execution/test_restore_gate.py::test_anything", True),
        ("unit/restore/execution/test_restore_gate.py::test_any_other_change_needs_a_new_plan[cited]", False),
    ],
)
def test_the_longest_line_decides_and_a_guarantees_test_stays(test: str, *, expected: bool) -> None:
    assert is_slow(test) == expected


def test_a_report_of_durations_yields_the_slow_functions_that_no_line_decides() -> None:
    report = [
        "0.75s call     tests/unit/test_new.py::test_cases[a b]\n",
        "0.50s setup    tests/unit/test_new.py::test_cases[c]\n",
        "0.75s call     tests/unit/test_new.py::test_quick\n",
        "9.00s call     tests/unit/test_distribution_names.py::test_kept\n",
        "9.00s call     tests/e2e/test_new.py::test_listed\n",
    ]
    assert slower_than(1, report) == {"unit/test_new.py::test_cases": 1.25}
