"""Idempotency keys. A key determines the execution's name, and Step Functions accepts a name only once in 90 days."""

import json
from typing import Any

from holdfast.adapters.executions.base import Executions
from holdfast.common.access import format_caller
from holdfast.common.naming import idempotent_run_id
from holdfast.errors import RefusedError
from holdfast.models.access import Caller
from holdfast.models.run import StartedRun
from holdfast.runs.following import none_if_run_unknown


def scoped_key(caller: Caller, key: str) -> str:
    """Scope a key to its caller. An empty key stays empty."""
    return f"{format_caller(caller)} {key}" if key else ""


def earlier_input(executions: Executions, cluster_id: str, key: str) -> dict[str, Any]:
    """Return the input of the run that this key started, or {} if there is none."""
    view = none_if_run_unknown(lambda: executions.view(idempotent_run_id(cluster_id, key)))
    payload: dict[str, Any] = json.loads(view.input or "{}") if view else {}
    return payload


def start_once(executions: Executions, name: str, payload: str) -> StartedRun:
    """Start a run once. Raises RefusedError `idempotency_key_reused` if the run exists with a different input."""
    new = executions.start(name, payload)
    if not new and json.loads(executions.view(name).input or "null") != json.loads(payload):
        raise RefusedError(
            "idempotency_key_reused",
            f"the idempotency key was already used for a different request, which started {name}",
            hint="Use a new key for each request.",
        )
    return StartedRun(run_id=name, new=new)
