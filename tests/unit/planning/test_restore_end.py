"""The error of a failed restore names its step once."""

import pytest

from builders.messages import mentions
from holdfast.models.run import ErrorInfo
from holdfast.planning.restores.outcomes.restore_advice import STEP_LABEL, with_step


def failure(message: str) -> ErrorInfo:
    return ErrorInfo(code="run_aborted", family="permanent", message=message)


def test_current_step_is_added_to_an_error_that_names_none() -> None:
    assert mentions(with_step(failure("cannot fetch"), "fetch").message, "cannot fetch", "step", "fetch")


@pytest.mark.parametrize("message", [f"{STEP_LABEL} swap: disk full", f"rolling back {STEP_LABEL} stop: disk full"])
def test_error_that_names_a_step_is_unchanged(message: str) -> None:
    assert with_step(failure(message), "swap") == failure(message)


def test_error_is_unchanged_if_no_step_is_running() -> None:
    assert with_step(failure("stopped"), "") == failure("stopped")
