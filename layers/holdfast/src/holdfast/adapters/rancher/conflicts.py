"""Errors for concurrent requests to Rancher and for lost responses."""

from holdfast.errors import PermanentError, RefusedError, TransientError

_WATCH_COMMAND = "holdfast rancher watch ID"


def concurrent_request(name: str) -> RefusedError:
    return RefusedError(
        "rancher_asked_meanwhile",
        f"another user just requested the same operation on {name}",
        hint=f"follow their operation with {_WATCH_COMMAND}; their request was not overwritten",
    )


def replaced(name: str) -> PermanentError:
    return PermanentError(
        "rancher_work_replaced",
        f"Rancher dropped this operation on {name} for a newer request",
        hint=f"follow the current operation with {_WATCH_COMMAND}",
    )


def outcome_unknown(error: TransientError) -> TransientError:
    """Mark an error as a lost response: Rancher may have received the request."""
    text = f"{error.message}; the operation may have started anyway"
    return TransientError(error.code, text, hint=f"once Rancher is reachable, check with {_WATCH_COMMAND}")
