"""Converting a Step Functions error and cause back into a Holdfast error."""

import json

import pytest

from holdfast.common.text.failure import error_of, phase_of
from holdfast.errors import (
    DamagedError,
    HoldfastError,
    InvalidInputError,
    PermanentError,
    RefusedError,
    TransientError,
)
from holdfast.runtime.handler import for_step_functions


def cause_of(error: Exception) -> str:
    """Return the cause that a Catch receives when a Lambda handler raises this error."""
    return json.dumps({"errorMessage": str(error), "errorType": type(error).__name__, "stackTrace": ["…"]})


def test_holdfast_error_survives_a_round_trip() -> None:
    error = for_step_functions(RefusedError("lease_held", "run x is running", hint="wait"), "Started")
    info = error_of(type(error).__name__, cause_of(error))
    assert (info.code, info.family, info.message, info.hint) == ("lease_held", "refused", "run x is running", "wait")
    assert phase_of(cause_of(error)) == "Started"


@pytest.mark.parametrize("family", [TransientError, PermanentError, InvalidInputError, DamagedError, RefusedError])
def test_error_family_survives_a_round_trip(family: type[HoldfastError]) -> None:
    error = for_step_functions(family("a_code", "m"), "Started")
    assert error_of(type(error).__name__, cause_of(error)).family == family.family


@pytest.mark.parametrize(
    ("name", "cause", "code"),
    [
        ("States.Timeout", "", "phase_timeout"),
        ("Sandbox.Timedout", '{"errorMessage": "Task timed out after 900.00 seconds"}', "function_timeout"),
        ("Runtime.ExitError", '{"errorMessage": "Runtime exited with status -9"}', "function_killed"),
        ("Lambda.Unknown", "The cause could not be determined", "function_killed"),
        ("Execution.ABORTED", "", "run_aborted"),
        ("Execution.TIMED_OUT", "", "run_timeout"),
    ],
)
def test_aws_errors_get_a_code(name: str, cause: str, code: str) -> None:
    info = error_of(name, cause)
    assert info.code == code
    assert info.family == "permanent"
    assert phase_of(cause) == ""


@pytest.mark.parametrize("cause", ["", "not json", "[1, 2]", '{"errorMessage": 7}', '{"errorMessage": "boom"}'])
def test_anything_else_is_unclassified_and_permanent(cause: str) -> None:
    info = error_of("KeyError", cause)
    assert (info.code, info.family) == ("unclassified", "permanent")
    assert "KeyError" in info.message
