"""Have the stack's function diagnose a cluster, for callers without its credentials or a route to its nodes."""

import logging

from pydantic import ValidationError

from holdfast.common.text.last_runs import is_routine_outcome
from holdfast.common.text.name_lists import join_all
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.members import DiagnoseEvent, MemberReport
from holdfast.models.run import Outcome
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
# Longer than the function's own timeout.
_TIMEOUT_S = 250
# How long the message about a failed backup waits for a verdict.
_MESSAGE_TIMEOUT_S = 45
# The phases of a backup that need the cluster.
_CLUSTER_PHASES = ("Started", "Snapshot", "Secrets")


def diagnose_in_stack(services: Services, cluster: str, timeout_s: int = _TIMEOUT_S) -> MemberReport:
    """Raises the same errors as `inspect_members`, and `functions_refused` or `functions_unavailable`."""
    response = services.diagnosis_function(timeout_s).call(DiagnoseEvent(cluster=cluster[:100]).model_dump_json())
    try:
        return MemberReport.model_validate_json(response)
    except ValidationError:
        hint = "Install the same release of the command line as the stack has: holdfast outputs"
        raise PermanentError("functions_refused", "cannot read the stack's diagnosis", hint=hint) from None


def with_verdict(services: Services, outcome: Outcome) -> Outcome:
    """Add the verdict and its first command to the news that a scheduled backup has failed on a broken cluster."""
    is_news = outcome.error is not None and outcome.kind == "recurring" and not is_routine_outcome(outcome)
    if not is_news or outcome.phase not in _CLUSTER_PHASES:
        return outcome
    try:
        verdict = diagnose_in_stack(services, outcome.cluster_id, _MESSAGE_TIMEOUT_S).verdict
    except HoldfastError as error:
        _LOG.info("the message has no diagnosis", extra={"code": error.code})
        return outcome
    if verdict is None or not verdict.commands:
        return outcome
    first = verdict.commands[0]
    where = f", as root on {join_all(first.nodes)}" if first.nodes else ""
    lines = (
        f"Diagnosis: {verdict.summary}. {verdict.advice}",
        f"First command{where}: {first.line}",
        f"For the evidence and all commands: holdfast member status {outcome.cluster_id}",
    )
    return outcome.model_copy(update={"summary": lines})
