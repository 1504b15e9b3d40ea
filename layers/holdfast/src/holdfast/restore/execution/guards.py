"""Switch a cluster's guards on again when a run fails past its point of no return.

A resumed run switches them off again: the step that did so is recorded as invalid before anything is sent to the node.
"""

import time
from contextlib import closing
from dataclasses import replace

from holdfast import distributions
from holdfast.adapters.transports.base import Transport
from holdfast.distributions.base import guards_left_off
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.cluster import node_transport
from holdfast.models.command import CommandResult
from holdfast.models.restore import ChangeRun, RestorePlan, RestoreStep, StepRecord
from holdfast.restore.execution.steps import step_command
from holdfast.restore.records.journal import ALL_NODES, REVERTED, Journal, Status
from holdfast.runs.nodes.node_steps import new_step, parse_step_report
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services

# The script's own time limit, and how it is polled. The function still has to report the outcome afterwards.
_LIMIT_S, _POLLS, _POLL_WAIT_S = 20, 12, 4


def switch_guards_on(services: Services, run: ChangeRun, plan: RestorePlan, journal: Journal) -> tuple[str, ...]:
    """Return what was done, for the outcome. A guard that stays off is reported by `unreverted_changes`."""
    if plan.objects or plan.rancher:
        return ()
    notes = []
    for off, on in guards_left_off(plan, journal, distributions.distribution_of(plan.driver).guard_scripts):
        attempt = journal.last_attempt(off, off.commands[0].node)
        try:
            _record(services, journal, off.name, attempt, "again")
            _run(services, run, plan, on, attempt)
            _record(services, journal, f"{off.name}{REVERTED}", attempt, "done")
        except HoldfastError as error:
            notes.append(f"the step {on.name} was tried after the failure, and failed too: {error.message}")
        else:
            notes.append(
                f"after the failure, Holdfast undid {off.name} by running {on.name}; a resumed run repeats both"
            )
    return tuple(notes)


def _record(services: Services, journal: Journal, step: str, attempt: int, status: Status) -> None:
    now = services.clock()
    journal.append(StepRecord(step=step, node=ALL_NODES, attempt=attempt, status=status, at=now, started_at=now))


def _run(services: Services, run: ChangeRun, plan: RestorePlan, step: RestoreStep, attempt: int) -> None:
    transport_spec = node_transport(spec_of_run(services, run).transport)
    if transport_spec is None:
        raise TransientError("node_unreachable", "the cluster's transport no longer runs commands")
    with closing(services.nodes(transport_spec)) as transport:
        result = _wait_for_script(services, transport, run, plan, step, attempt)
    parse_step_report(step.commands[0].node, result, distributions.REPORTS[step.script])


def _wait_for_script(
    services: Services, transport: Transport, run: ChangeRun, plan: RestorePlan, step: RestoreStep, attempt: int
) -> CommandResult:
    node, values = step.commands[0].node, step.commands[0].values | {"limit_s": str(_LIMIT_S)}
    command = replace(step_command(services, plan, step, node, values), poll_wait_s=_POLL_WAIT_S)
    key, handle = new_step(node, run.run_id, "failed", step.name, services.clock(), attempt=attempt).key, ""
    for _ in range(_POLLS):
        result = transport.run(node, key, command, handle)
        if isinstance(result, CommandResult):
            return result
        if handle := result.handle:  # over Systems Manager, a poll does not block
            time.sleep(_POLL_WAIT_S)
    transport.cancel(node, key)  # it must not switch the guard on under a resumed run
    raise TransientError("node_unreachable", f"{node}: timed out after {_POLLS * _POLL_WAIT_S} s")
