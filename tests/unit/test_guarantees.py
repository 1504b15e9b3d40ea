"""Every guarantee in tests/guarantees.md cites tests. Those tests exist, and `make test` runs one of them."""

import ast
import re
from functools import cache

import pytest

from builders.slow_tests import LINK, TESTS, is_slow, rules

EXHAUSTIVE = "pytest.mark.exhaustive"
HEADERS = ("| Holdfast never |", "|---")
# A real server judges these guarantees in `make test-rest`. `make test` checks them without one.
WITHOUT_A_SERVER = {
    "test_a_drill_passes_exactly_when_an_api_server_can_list_everything": (
        "test_a_bad_encryption_key_fails_the_drill",
        "scenario/test_drills.py",
    ),
    "test_a_secret_leaves_no_trace": (
        "test_secrets_reach_the_script_and_nothing_else",
        "unit/adapters/transports/test_steps.py",
    ),
    "test_an_unpinned_host_is_refused_with_its_fingerprint": (
        "test_a_host_whose_key_is_not_the_pinned_one_is_refused",
        "unit/test_demo_ssh_server.py",
    ),
    "test_every_operation_rejects_an_unknown_authority": (
        "test_every_operation_rejects_an_untrusted_certificate",
        "unit/adapters/storage/test_s3_stores.py",
    ),
    "test_removal_deletes_all_versions_of_the_backup_only": (
        "test_removing_from_a_versioned_bucket_leaves_no_version_and_no_marker",
        "unit/adapters/storage/test_s3_faults.py",
    ),
    "test_workloads_that_do_not_become_ready_fail_the_run_with_the_reasons_from_kubernetes": (
        "test_a_workload_is_ready_only_with_the_restored_version",
        "unit/objects/rules/test_object_safeguards.py",
    ),
}


def rows() -> list[tuple[str, str]]:
    lines = (TESTS / "guarantees.md").read_text().splitlines()
    cells = [line.strip("| ").split(" | ") for line in lines if line.startswith("|") and not line.startswith(HEADERS)]
    return [(guarantee, tests) for guarantee, tests in cells]


@cache
def runs_by_default(file: str) -> dict[str, bool]:
    """Return whether `make test` or `make test-rest` runs each test of a file."""
    text = (TESTS / file).read_text()
    is_file_left_out = re.search(rf"^pytestmark = \[?\s*{EXHAUSTIVE}", text, re.MULTILINE)
    return {
        node.name: not is_file_left_out and EXHAUSTIVE not in map(ast.unparse, node.decorator_list)
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.FunctionDef)
    }


def is_in_make_test(name: str, file: str) -> bool:
    """Return whether `make test` runs at least one case of a test."""
    test = f"{file}::{name}"
    cases = (test, *(start for start in rules() if start.startswith(f"{test}[")))
    return runs_by_default(file)[name] and not all(map(is_slow, cases))


def test_the_page_has_its_tables() -> None:
    assert len(rows()) > 50


@pytest.mark.parametrize(("guarantee", "tests"), rows())
def test_each_guarantee_cites_existing_tests(guarantee: str, tests: str) -> None:
    cited = LINK.findall(tests)
    assert cited, f"no test is cited for: {guarantee}"
    for name, file in cited:
        assert name in runs_by_default(file), f"{file} has no test {name}"
    assert any(runs_by_default(file)[name] for name, file in cited), "only `make test-all` runs these tests"
    cited += [WITHOUT_A_SERVER[name] for name, _ in cited if name in WITHOUT_A_SERVER]
    assert any(is_in_make_test(name, file) for name, file in cited), "keep one with a ! line in tests/slow.txt"
