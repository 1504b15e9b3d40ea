"""When a drill has passed, has failed, or has shown nothing."""

import pytest

from holdfast.errors import DamagedError, HoldfastError, PermanentError, TransientError
from holdfast.fleet.drills.rules.verdict import compare, compare_counts, result_of
from holdfast.models.run import ErrorInfo


def test_a_check_passes_only_with_the_expected_value() -> None:
    assert [compare("revision", 7, found).status for found in (7, 8)] == ["passed", "failed"]


def test_objects_are_counted_by_resource_so_that_differences_cannot_cancel_out() -> None:
    expected = {"pods": 2, "secrets": 3, "nodes": 1}
    check = compare_counts(expected, {"pods": 3, "secrets": 2, "nodes": 1})
    assert (check.status, "2 secrets" in check.found, "nodes" in check.found) == ("failed", True, False)
    assert compare_counts(expected, expected).status == "passed"


@pytest.mark.parametrize(
    ("error", "result"),
    [
        (DamagedError("drill_check_failed", "a check failed"), "failed"),
        (PermanentError("manifest_signature_invalid", "no restore would accept it"), "failed"),
        (TransientError("drill_timeout", "it took too long"), "inconclusive"),
    ],
)
def test_only_a_fault_of_the_backup_fails_its_drill(error: HoldfastError, result: str) -> None:
    assert result_of(ErrorInfo.of(error)) == result
