"""Output of `holdfast restore status`: the steps on each node, errors, and the next commands."""

from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.backups.run_view import task_lines
from holdfast.cli.output.render import key_value_table, table
from holdfast.cli.restores.change_live import (
    MARKS,
    node_messages,
    running_text,
    unreachable_lines,
    wait_reason,
)
from holdfast.cli.restores.object_view import restored_objects
from holdfast.common.text.command_lines import as_prose
from holdfast.common.text.figures import format_elapsed, human_seconds, moment
from holdfast.common.text.step_labels import STATE_LABELS
from holdfast.restore.approvals.impact import estimate_impact, point_facts, undone_at
from holdfast.restore.commands import next_steps
from holdfast.restore.records.step_states import StepState, step_states, unresolved_failures

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.restore import StepRecord
    from holdfast.restore.records.run_state import ChangeStatus


def status_view(status: "ChangeStatus", now: datetime | None = None) -> "Iterator[RenderableType]":
    """Show a run. A step that is in progress has taken the time until `now`."""
    states = step_states(status.plan, status.records) if status.plan else ()
    yield from task_lines(status.record.outcome)
    yield key_value_table(_header(status, states))
    if status.plan:
        yield ""
        rows = _rows(status, states, None if status.record.outcome else now)
        yield table(("", "STEP", "PHASE", "NODES", "TOOK"), rows, right=("TOOK",), drop=("PHASE",))
    if status.plan and status.plan.objects:
        yield from restored_objects(status.records)
    # The header and the objects already show why an object restore ended.
    is_explained = status.plan and status.plan.objects and status.record.outcome
    for record in () if is_explained else unresolved_failures(status.records):
        yield ""
        yield from _failure(record)
    yield ""
    yield from next_steps(status)


def _header(status: "ChangeStatus", states: tuple[StepState, ...]) -> Iterator[tuple[str, str]]:
    record = status.record
    yield "run", record.run_id
    yield "job", f"{record.job} of {record.cluster_id}" + (f" from {record.backup_id}" if record.backup_id else "")
    if status.plan and status.plan.point:
        yield from point_facts(undone_at(status.plan, status.plan.point), None)
    if status.plan and status.plan.rancher:
        yield "snapshot", f"{status.plan.rancher.request.snapshot}, restored by Rancher"
    if status.plan and status.plan.mode:
        yield "mode", status.plan.mode
    if status.plan and status.plan.replaced:
        yield "node", status.plan.replaced
    if status.plan and record.question and record.outcome is None:
        yield from (each for each in estimate_impact(status.plan) if each[0] in ("source", "newer", "lost"))
    yield "started", moment(record.started_at)
    outcome = record.outcome
    if outcome:
        took = format_elapsed(outcome.started_at, outcome.finished_at)
        yield "status", f"{outcome.status} in {took}, phase {outcome.phase}"
    else:
        yield "status", f"{record.status}, phase {record.progress.phase}{_progress_count(status)}"
    if status.approval:
        yield "approved", f"by {status.approval.approved_by} at {moment(status.approval.approved_at)}"
    for decision in status.decisions:
        yield (
            "decided",
            f"{decision.what} by {decision.by}, {decision.via}, {moment(decision.at)}"
            + _reason_suffix(decision.reason),
        )
    if status.plan and status.plan.emergency:
        yield "emergency", f"backup {status.plan.emergency}"
    if outcome is None:
        if reason := wait_reason(record.progress):
            yield "now", reason
        for state in states:
            for line in unreachable_lines(state, record.progress):
                yield "now", line
            if line := running_text(state, record.progress.away):
                yield "now", line
            for node, message in node_messages(state, record.progress).items():
                yield "", f"{node}: {as_prose(message)}"
    if outcome and outcome.error:
        yield "error", f"[{outcome.error.display_code}] {as_prose(outcome.error.message)}"
    for warning in outcome.remarks if outcome else ():
        yield "warning", warning


def _reason_suffix(reason: str) -> str:
    return f", because: {as_prose(reason)}" if reason else ""


def _progress_count(status: "ChangeStatus") -> str:
    progress = status.record.progress
    return f" ({progress.done} of {progress.total} {progress.unit})" if progress.total else ""


def _rows(
    status: "ChangeStatus", states: tuple[StepState, ...], now: datetime | None
) -> Iterator[tuple[str | Text, ...]]:
    for state in states:
        mark, style = MARKS[state.state]
        nodes = Text()
        for node, node_state in state.nodes.items():
            nodes.append(f"{node} ")
            nodes.append(f"{STATE_LABELS.get(node_state, node_state)}  ", style=MARKS[node_state][1])
        name = Text(state.step.name) + Text(" ← point of no return" if state.step.no_return else "", style="red")
        took = _step_duration(status.records, state.step.name, now if state.state == "at work" else None)
        yield Text(mark, style=style), name, state.step.phase, nodes, took


def _step_duration(records: "tuple[StepRecord, ...]", step: str, now: datetime | None = None) -> str:
    """Return the time from the first start to the last end or `now`, over all nodes and attempts."""
    attempts = [record for record in records if record.step == step and not record.undo]
    ends = [record.at for record in attempts if record.status != "started"]
    if now and attempts:
        ends.append(max(now, *(record.started_at for record in attempts)))  # the clocks may differ
    return human_seconds((max(ends) - min(record.started_at for record in attempts)).total_seconds()) if ends else ""


def _failure(record: "StepRecord") -> "Iterator[RenderableType]":
    subject = "rollback of" if record.undo else "step"
    where = "" if record.node == "-" else f" on {record.node}"
    code = "" if record.exit_code is None else f", exit code {record.exit_code}"
    yield Text(f"{subject} {record.step}{where}, attempt {record.attempt}, {moment(record.at)}{code}", style="red")
    if record.error:
        yield f"  [{record.error.code}] {as_prose(record.error.message)}"
        if record.error.hint:
            yield f"  {record.error.hint}"
