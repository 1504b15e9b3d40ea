"""Interpret the error name and cause that a state machine caught."""

import json

from holdfast.common.text.log_query import log_query
from holdfast.errors import FAMILIES, PermanentError
from holdfast.models.run import ErrorInfo

_FAMILIES = {each.__name__: each.family for each in FAMILIES}
# Errors raised outside Holdfast's code (Step Functions developer guide, "Error names"; Runtime.ExitError and
# Sandbox.Timedout come from Lambda).
AWS_ERRORS = {
    "States.Timeout": (
        "phase_timeout",
        "a phase took longer than its timeout",
        "Run the backup again. A large database may need more time than a phase may take.",
    ),
    "Sandbox.Timedout": (
        "function_timeout",
        "a function timed out",
        "Run the backup again. A large database may need more time than a Lambda function allows.",
    ),
    "Runtime.ExitError": (
        "function_killed",
        "a function was killed before it finished",
        "Run the backup again. The incomplete one was cleaned up.",
    ),
    "Runtime.OutOfMemory": (
        "function_killed",
        "a function ran out of memory",
        "Increase the function's MemorySize in template.yaml.",
    ),
    "Lambda.Unknown": (
        "function_killed",
        "a function was killed before it finished",
        "Run the backup again. The incomplete one was cleaned up.",
    ),
    "States.DataLimitExceeded": (
        "input_too_large",
        "the input exceeds the size limit of Step Functions",
        'Start the backup with the input {"cluster": "ID"}',
    ),
    "Execution.ABORTED": ("run_aborted", "the execution was stopped", ""),
    # From adapters/executions/runner.py.
    "Holdfast.Interrupted": ("run_aborted", "the command that ran it was interrupted", ""),
    "Execution.TIMED_OUT": ("run_timeout", "the whole run took longer than the state machine allows", ""),
}


def error_of(name: str, cause: str) -> ErrorInfo:
    """Convert a caught error for the operator. Unknown errors are `unclassified` and permanent."""
    message = _lambda_message(cause)
    fields = _as_object(message)
    if "code" in fields and "message" in fields:
        return ErrorInfo(
            code=str(fields["code"]),
            family=_FAMILIES.get(name, PermanentError.family),
            message=str(fields["message"]),
            hint=str(fields.get("hint", "")),
            step=str(fields.get("step", "")),
        )
    if name in AWS_ERRORS:
        code, text, hint = AWS_ERRORS[name]
        return ErrorInfo(code=code, family=PermanentError.family, message=text, hint=hint)
    return ErrorInfo(
        code="unclassified",
        family=PermanentError.family,
        message=f"{name}: {message}"[:500],
        hint=f"See the stack trace in the log of this phase's function: {log_query(level='ERROR')}",
    )


def phase_of(cause: str) -> str:
    """Return the phase that handler.py put into the message, or "" for an external error."""
    return str(_as_object(_lambda_message(cause)).get("phase", ""))


def _lambda_message(cause: str) -> str:
    return str(_as_object(cause).get("errorMessage", cause))


def _as_object(text: str) -> dict[str, object]:
    try:
        value = json.loads(text)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
