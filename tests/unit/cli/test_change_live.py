"""The progress of a restore on a terminal."""

import io
from dataclasses import replace
from datetime import timedelta

import pytest
from rich.console import Console

from builders.backup_store import backup_store
from builders.changes import NODES, TOKEN, begin, end, record_step, restore_plan
from builders.command_line import holdfast
from builders.messages import mentions
from builders.phases import STEPS
from builders.runs import NOON, run_record
from builders.specs import cluster_spec
from holdfast.adapters.executions.base import ExecutionView
from holdfast.cli.restores.change_live import progress_lines, show_change
from holdfast.models.approval import ApprovalRequest
from holdfast.models.run import ErrorInfo, Outcome, Progress, UnreachableNode
from holdfast.restore.outcomes.follow import ObservedChange
from holdfast.restore.records.journal import Mark, Status

RUN = restore_plan().run_id
STARTED = {Mark("stop-api", node, 1, undo=False, status="started") for node in NODES}
STOPPED = STARTED | {Mark("stop-api", node, 1, undo=False, status="done") for node in NODES}


def seen(phase: str, marks: set[Mark] | None = None, **changes: object) -> ObservedChange:
    outcome = changes.get("outcome")
    status = getattr(outcome, "status", "running")
    record = run_record(RUN, job="restore", status=status, progress=Progress(phase=phase), **changes)
    return ObservedChange(
        record, ExecutionView(RUN, "FAILED" if outcome else "RUNNING", ()), restore_plan(), frozenset(marks or ())
    )


def screen_after(*observations: ObservedChange) -> list[str]:
    """Return the final frame on the terminal."""
    written = io.StringIO()
    screen = Console(file=written, force_terminal=True, width=120, color_system=None, markup=False)
    assert show_change(screen, observations) == observations[-1]
    lines = [line.strip() for line in written.getvalue().splitlines()]
    starts = [at for at, line in enumerate(lines) if line.endswith("Started") or " Started " in line]
    return lines[starts[-1] :]


def test_running_step_shows_each_node_and_which_are_pending() -> None:
    one = STARTED | {Mark("stop-api", "n1", 1, undo=False, status="done")}
    shown = "\n".join(screen_after(seen("Started"), seen("Shutdown", one)))
    assert "n1 ✓" in shown
    assert "n2 …" in shown
    assert "running on n2, n3: Do stop-api" in shown
    assert "· RestartCluster" in shown


@pytest.mark.parametrize("width", [30, 80])
def test_approval_command_is_printed_once_unwrapped_and_without_the_token(width: int) -> None:
    question = ApprovalRequest(token=TOKEN, digest=restore_plan().digest, asked_at=NOON, expires_at=NOON)
    prompts = seen("Approval", question=question)
    written = io.StringIO()
    screen = Console(file=written, force_terminal=True, width=width, color_system=None, markup=False)
    show_change(screen, [seen("Started"), prompts, prompts])
    assert written.getvalue().count(f"holdfast restore approve {RUN}\n") == 1
    assert TOKEN not in written.getvalue()


def test_finished_steps_are_collapsed_and_a_failed_step_stays_visible() -> None:
    failed = STOPPED | {Mark("fetch", "n2", 1, undo=False, status="failed")}
    error = ErrorInfo(code="restore_disk_short", family="permanent", message="no room")
    outcome = Outcome(
        run_id=RUN, job="restore", cluster_id="prod-1", status="failed", phase="Restore", started_at=NOON,
        finished_at=NOON, error=error,
    )  # fmt: skip
    shown = "\n".join(screen_after(seen("Shutdown", STOPPED), seen("Restore", failed, outcome=outcome)))
    assert "✗ Restore" in shown
    assert "restore_disk_short" in shown
    assert "✗ fetch" in shown
    assert "✓ Shutdown" in shown
    assert "stop-api" not in shown


def test_rollback_is_a_separate_phase_that_lists_the_undone_steps() -> None:
    back = STOPPED | {Mark("stop-api", "n1", 1, undo=True, status="done")}
    back |= {Mark("stop-api", "n2", 1, undo=True, status="started")}
    shown = "\n".join(screen_after(seen("Shutdown", STOPPED), seen("Rollback", back)))
    assert "Rollback" in shown
    assert "rolling back on n2" in shown
    assert "✓ RestartCluster" not in shown


MESSAGE = Progress(
    phase="Shutdown", step="stop-api", progress_lines={"n1": "waiting for etcd to stop", "n2": "it is over"}
)


def test_node_message_is_shown_below_its_step_while_it_runs() -> None:
    before = seen("Shutdown", STARTED | {Mark("stop-api", "n2", 1, undo=False, status="done")})
    assert before.record
    with_message = replace(before, record=before.record.model_copy(update={"progress": MESSAGE}))
    shown = "\n".join(screen_after(seen("Started"), with_message))
    assert "n1: waiting for etcd to stop" in shown
    assert "it is over" not in shown
    lines = list(progress_lines(with_message))
    assert "Shutdown stop-api: n1: waiting for etcd to stop" in lines
    assert [line for line in lines if "it is over" in line] == []


def test_unreachable_node_is_highlighted_below_its_step() -> None:
    before = seen("Shutdown", STARTED)
    assert before.record
    away = Progress(
        phase="Shutdown", step="stop-api", away={"n2": UnreachableNode(since=NOON, until=NOON + timedelta(minutes=10))}
    )
    lost = replace(before, record=before.record.model_copy(update={"progress": away}))
    shown = "\n".join(screen_after(seen("Started"), lost))
    assert mentions(shown, "n2", "since 12:00:00", "giving up", "12:10")
    assert "running on n1, n3: Do stop-api" in shown


def test_message_of_another_step_is_not_shown() -> None:
    before = seen("Shutdown", STARTED)
    assert before.record
    other = MESSAGE.model_copy(update={"step": "stop-etcd"})
    with_message = replace(before, record=before.record.model_copy(update={"progress": other}))
    assert [line for line in progress_lines(with_message) if "says" in line] == []


def test_finished_run_is_shown_with_its_recorded_times() -> None:
    services = backup_store(cluster_spec("prod-1")).services
    begin(services)
    record_step(services, "stop-api")
    end(services)
    result = holdfast("run", "watch", RUN, services=services)
    assert result.code == 0, result.stderr
    (stopping,) = (line for line in result.stderr.splitlines() if "Shutdown stop-api" in line)
    assert stopping == "2026-11-20 12:00:00Z Shutdown stop-api: Do stop-api (n1, n2, n3)"


def test_waiting_is_shown_before_the_first_observation() -> None:
    written = io.StringIO()
    screen = Console(file=written, force_terminal=True, width=80, color_system=None, markup=False)
    show_change(screen, [ObservedChange(None, None, None, frozenset())], indent=3)
    assert "waiting" in written.getvalue()


@pytest.mark.parametrize(("status", "is_back"), [("started", False), ("failed", False), ("done", True)])
def test_the_first_ready_api_server_is_announced(status: Status, is_back: bool) -> None:
    marks = {Mark("start-api", "n1", 1, undo=False, status=each) for each in ("started", status)}
    observation = replace(seen("RestartCluster", marks), plan=restore_plan(steps=STEPS))
    for lines in (progress_lines(observation), screen_after(observation)):
        assert any("API is ready again" in line for line in lines) == is_back


def test_a_log_has_one_line_for_each_step_in_the_order_in_which_they_began() -> None:
    fetching = STOPPED | {Mark("fetch", node, 1, undo=False, status="started") for node in NODES}
    written = io.StringIO()
    observations = [seen("Started"), seen("Shutdown", STARTED), seen("Shutdown", STOPPED), seen("Restore", fetching)]
    show_change(Console(file=written, width=200, markup=False), observations)
    lines = [line[21:].partition(":")[0] for line in written.getvalue().splitlines()]
    assert lines == ["Started", "Shutdown stop-api", "Restore fetch"]


def test_a_view_that_precedes_the_prompt_is_erased_and_offers_no_command() -> None:
    question = ApprovalRequest(token=TOKEN, digest=restore_plan().digest, asked_at=NOON, expires_at=NOON)
    written = io.StringIO()
    screen = Console(file=written, force_terminal=True, width=120, color_system=None, markup=False)
    show_change(screen, [seen("Started"), seen("Approval", question=question)], precedes_prompt=True)
    assert "holdfast restore approve" not in written.getvalue()
    assert written.getvalue().endswith("\x1b[1A\x1b[2K")  # up one line, and erase it
