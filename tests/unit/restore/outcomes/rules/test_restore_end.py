"""The error of a failed restore names its step once."""

from builders.messages import mentions
from holdfast.models.run import ErrorInfo
from holdfast.restore.outcomes.rules.restore_advice import STEP_LABEL, with_step


def failure(message: str) -> ErrorInfo:
    return ErrorInfo(code="run_aborted", family="permanent", message=message)


def test_current_step_is_added_to_an_error_that_names_none() -> None:
    assert mentions(with_step(failure("cannot fetch"), "fetch").message, "cannot fetch", "step", "fetch")


def test_error_that_names_a_step_is_unchanged() -> None:
    error = failure(f"{STEP_LABEL} stop: disk full").model_copy(update={"step": "stop"})
    assert with_step(error, "swap") == error


def test_error_is_unchanged_if_no_step_is_running() -> None:
    assert with_step(failure("stopped"), "") == failure("stopped")
