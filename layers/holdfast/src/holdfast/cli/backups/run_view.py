"""Output of `holdfast run`: the list of runs, one run's details, and its outcome."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from holdfast.cli.errors import FAILED, OK, REFUSED, show_error
from holdfast.cli.output.render import RUN_STYLES, key_value_table, table
from holdfast.common.text.command_lines import as_prose
from holdfast.common.text.figures import duration_and_speed, format_elapsed, human_bytes, human_seconds, moment

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.run import Outcome, RunRecord


def run_table(records: "list[RunRecord]", *, with_cluster: bool = False) -> "RenderableType":
    from rich.text import Text

    rows = (
        (
            record.run_id,
            *((record.cluster_id,) if with_cluster else ()),
            moment(record.started_at),
            _kind(record),
            Text(record.status, style=RUN_STYLES[record.status]),
            record.outcome.phase if record.outcome else record.progress.phase,
            _duration(record.outcome),
            record.outcome.error.display_code if record.outcome and record.outcome.error else "",
            record.backup_id or "-",
            moment(record.outcome.finished_at) if record.outcome else "-",
        )
        for record in records
    )
    cluster = ("CLUSTER",) if with_cluster else ()
    columns = ("RUN", *cluster, "STARTED", "KIND", "STATUS", "PHASE", "TOOK", "ERROR", "BACKUP", "ENDED")
    drop = (*cluster, "STARTED", "PHASE", "KIND", "TOOK")
    return table(columns, rows, right=("TOOK",), drop=drop, wide=("BACKUP", "ENDED"))


def _kind(record: "RunRecord") -> str:
    from holdfast.models.base import is_merged

    if record.read_again:
        return "verification"
    if record.job == "backup" and is_merged(record.backup_id):
        return "merge"
    return record.kind if record.job == "backup" else record.job


def _duration(outcome: "Outcome | None") -> str:
    return format_elapsed(outcome.started_at, outcome.finished_at) if outcome else ""


def report_outcome(outcome: "Outcome", *, as_json: bool) -> int:
    """Print the error of an outcome to standard error, and return the exit code."""
    if outcome.status == "succeeded":
        return OK
    if outcome.error is not None:
        error = outcome.error
        show_error(
            error.code if as_json else error.display_code, error.family, error.message, error.hint, as_json=as_json
        )
    return REFUSED if outcome.status == "refused" else FAILED


def run_details(record: "RunRecord", *, with_error: bool = True) -> "Iterator[RenderableType]":
    lines = [*_lines(record)]
    if with_error and record.outcome and record.outcome.error:
        error = record.outcome.error
        lines += [("error", f"[{error.display_code}] {as_prose(error.message)}"), ("hint", error.hint or "-")]
    yield from _with_warnings(record.outcome, lines)


def change_outcome(outcome: "Outcome") -> "Iterator[RenderableType]":
    """Show the end of a restore or replacement that the user has followed, without its error."""
    source = f" from {outcome.backup_id}" if outcome.backup_id else ""
    status = f"{outcome.status} in {_duration(outcome)}, phase {outcome.phase}"
    run = f"{outcome.run_id} ({outcome.job} of {outcome.cluster_id}{source})"
    yield key_value_table([("status", status), ("run", run), *_next_lines(outcome)])
    yield from (f"warning: {warning}" for warning in outcome.remarks)
    if outcome.numbered_tasks:  # last, because the terminal has just scrolled through all the steps
        yield from ("", "To do:", *outcome.numbered_tasks)


def task_lines(outcome: "Outcome | None") -> Iterator[str]:
    """Yield what is left to do."""
    if outcome and outcome.numbered_tasks:
        yield from ("To do:", *outcome.numbered_tasks, "")


def _with_warnings(outcome: "Outcome | None", lines: list[tuple[str, str]]) -> "Iterator[RenderableType]":
    yield from task_lines(outcome)
    yield key_value_table(lines)
    for warning in outcome.remarks if outcome else ():
        yield f"warning: {warning}"


def _next_lines(outcome: "Outcome") -> Iterator[tuple[str, str]]:
    if outcome.followed_by:
        yield "next", f"a fresh backup has started: holdfast run watch {outcome.followed_by}"
    if outcome.forward_command:
        yield "to undo", outcome.forward_command


def _lines(record: "RunRecord") -> Iterator[tuple[str, str]]:
    outcome = record.outcome
    yield "run", record.run_id
    yield "cluster", record.cluster_id
    yield "backup", record.backup_id or "-"
    yield "started", f"{moment(record.started_at)} ({_kind(record)})"
    if outcome is None:
        yield "status", f"{record.status}, phase {record.progress.phase}"
        return
    yield "status", f"{outcome.status} in {_duration(outcome)}, phase {outcome.phase}"
    yield from _next_lines(outcome)
    if outcome.figures:
        figures = outcome.figures
        yield "size", f"{human_bytes(figures.raw_size)}, compressed {human_bytes(figures.size)}"
        yield "snapshot", duration_and_speed(figures.raw_size, figures.snapshot_seconds)
        yield (
            "verified",
            f"in {human_seconds(figures.verify_seconds)}: revision {figures.revision}, {figures.live_keys} keys",
        )
        yield "sha256", figures.sha256
