"""Progress of a restore: its phases, the steps of the current phase on each node, and requests for approval.

Printed to standard error: a live table on a terminal, otherwise a line as each step begins. A step gets further lines
only if it fails, is rolled back, or takes so long that its nodes report what they are waiting for.
"""

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from operator import itemgetter
from typing import TYPE_CHECKING

from rich.console import Console, RenderableType
from rich.live import Live
from rich.padding import Padding
from rich.spinner import Spinner
from rich.table import Column, Table
from rich.text import Text

from holdfast.cli.output.render import echo
from holdfast.common.text.figures import human_seconds, moment
from holdfast.common.text.step_labels import STATE_LABELS
from holdfast.models.restore import CHANGE_PHASES, CONTROL_PLANE_PHASES
from holdfast.restore.approvals.approval import approval_hint, deadline_text
from holdfast.restore.execution.final_check import FINAL_CHECK
from holdfast.restore.execution.gate import BACKING_UP, INSPECTING
from holdfast.restore.execution.phase import WAITING_FOR_BACKUP
from holdfast.restore.inspection.serving import SERVING_CHECK
from holdfast.restore.outcomes.follow import ObservedChange
from holdfast.restore.records.started_stage import BACKING_UP_FIRST, PLANNING
from holdfast.restore.records.step_states import State, StepState, step_states
from holdfast.restore.source.point import MERGING
from holdfast.restore.source.source_search import REPLAYING, SAVING, VERIFYING
from holdfast.runs.rules.lost_nodes import describe_unreachable

if TYPE_CHECKING:
    from holdfast.models.restore import StepRecord
    from holdfast.models.run import Progress

PHASES: tuple[str, ...] = ("Started", "Approval", *CHANGE_PHASES)
MARKS: dict[State, tuple[str, str]] = {
    "open": ("·", "dim"),
    "at work": ("…", "cyan"),
    "done": ("✓", "green"),
    "failed": ("✗", "red"),
    "going back": ("↩", "cyan"),
    "taken back": ("↩", "yellow"),
    "not taken back": ("✗", "bold red"),
}
# The steps that end on a node only once its API server reports that it is ready.
_API_STEPS = ("start-api", "api-ready", "api-back")
_API_IS_BACK = "the Kubernetes API is ready again; the remaining steps start and check the rest"


type RecordReader = Callable[[ObservedChange], Sequence[StepRecord]]


def show_change(
    screen: Console,
    observations: Iterable[ObservedChange],
    *,
    indent: int = 0,
    read_records: RecordReader = lambda _: (),
    precedes_prompt: bool = False,
    printed: set[str] | None = None,
) -> ObservedChange:
    """Show every observation, and return the last one. `read_records` supplies the times of earlier steps.

    A view that `precedes_prompt` gives way to the plan. `printed` collects a log's lines, which are not repeated.
    """
    last: ObservedChange | None = None
    if screen.is_terminal:
        view = _ChangeTable()
        padded = Padding(view, (0, 0, 0, indent), expand=False)
        with Live(padded, console=screen, refresh_per_second=8, transient=precedes_prompt):
            announced = None
            for last in observations:
                if last.record and last.question and last.question != announced and not precedes_prompt:
                    # Print this above the table, so that the command in it is not wrapped and can be copied.
                    echo(screen, approval_hint(last.record.run_id, last.question), indent=indent)
                    announced = last.question
                view.show(last)
    else:
        printed = set() if printed is None else printed
        for last in observations:
            now = datetime.now(UTC)
            new_lines = [
                (at or now, line)
                for at, line in _timed_lines(last, () if printed else read_records(last))
                if line not in printed
            ]
            for at, line in sorted(new_lines, key=itemgetter(0)):
                printed.add(line)
                echo(screen, f"{moment(at)} {line}", indent=indent)
    if last is None:
        raise ValueError("the run was never observed")
    return last


def progress_lines(observation: ObservedChange) -> Iterator[str]:
    """Yield all lines for the current state. The caller skips any that it has already printed."""
    return (line for _, line in _timed_lines(observation, ()))


def _timed_lines(observation: ObservedChange, records: "Sequence[StepRecord]") -> Iterator[tuple[datetime | None, str]]:
    """Yield each line with its time, which is None if it was not recorded."""
    execution = observation.execution
    # Later lines name their phases. Those have no line of their own, because a call may run ahead of their start.
    began = execution.entered_at("Started") if execution else None
    if began or observation.phase == "Started":
        yield began, "Started"
    if observation.phase and observation.phase not in PHASES:
        yield None, observation.phase
    if observation.question is not None and observation.record is not None:
        yield (
            observation.question.asked_at,
            f"Approval: {approval_hint(observation.record.run_id, observation.question)}",
        )
    if observation.record and (reason := wait_reason(observation.record.progress)):
        yield None, f"{observation.phase}: {reason}"
    for state in states_of(observation):
        name = f"{state.step.phase} {state.step.name}"
        step_records = [record for record in records if record.step == state.step.name]
        if any(node_state != "open" for node_state in state.nodes.values()):
            began = min((record.started_at for record in step_records), default=None)
            yield began, f"{name}: {state.step.title} ({', '.join(state.nodes)})"
        if _has_brought_back_api(state, observation):
            yield min((record.at for record in step_records if record.status == "done"), default=None), _API_IS_BACK
        if state.state not in ("open", "at work", "done", "going back"):
            failed = state.nodes_in("failed", "not taken back")
            ended = max((record.at for record in step_records), default=None)
            yield (
                ended,
                f"{name}: {STATE_LABELS.get(state.state, state.state)}"
                + (f" on {', '.join(failed)}" if failed else ""),
            )
        if observation.record is not None:
            for node, message in node_messages(state, observation.record.progress).items():
                yield None, f"{name}: {node}: {message}"
            for line in unreachable_lines(state, observation.record.progress):
                yield None, f"{name}: {line}"


def _has_brought_back_api(state: StepState, observation: ObservedChange) -> bool:
    is_restore = observation.plan is not None and observation.plan.job != "replace-member"
    return is_restore and state.step.name in _API_STEPS and bool(state.nodes_in("done"))


def _phases_of(observation: ObservedChange) -> tuple[str, ...]:
    """Return the phases to show. Until the run has a record, its job is unknown, and so are its later phases."""
    keeps_running = observation.record is None or observation.record.job == "restore-objects"
    hidden = set(CONTROL_PLANE_PHASES) - {observation.phase} if keeps_running else set()
    return tuple(each for each in PHASES if each not in hidden)


def wait_reason(progress: "Progress") -> str:
    """Return why a run has no plan yet, or what an approved run does besides its steps, or ""."""
    reasons = {
        PLANNING: "inspecting the cluster and making the plan",
        BACKING_UP_FIRST: "taking the emergency backup",
        SAVING: "saving the data on the nodes",
        REPLAYING: "replaying the members' write-ahead logs",
        VERIFYING: "verifying the data from the nodes",
        MERGING: "merging the point into a backup",
        WAITING_FOR_BACKUP: "waiting for a backup that is in progress",
        INSPECTING: "checking that the cluster is still as planned",
        BACKING_UP: "taking a new emergency backup of the writes since the plan",
        SERVING_CHECK: "waiting up to 30 s for the applications",
        FINAL_CHECK: "checking that the cluster holds the restored data",
    }
    return reasons.get(progress.step, "")


def states_of(observation: ObservedChange) -> tuple[StepState, ...]:
    return step_states(observation.plan, observation.marks) if observation.plan else ()


def running_text(state: StepState, unreachable: Collection[str] = ()) -> str:
    """Describe where a step is running, or return "". Unreachable nodes are reported by `unreachable_lines`."""
    undoing = [node for node in state.nodes_in("going back") if node not in unreachable]
    if undoing:
        return f"rolling back on {', '.join(undoing)}"
    running = [node for node in state.nodes_in("at work") if node not in unreachable]
    return f"running on {', '.join(running)}: {state.step.title}" if running else ""


def unreachable_lines(state: StepState, progress: "Progress") -> tuple[str, ...]:
    """Return a line for each node that became unreachable during the step."""
    return describe_unreachable(progress.away) if progress.step == state.step.name else ()


def node_messages(state: StepState, progress: "Progress") -> dict[str, str]:
    """Return each node's latest message for a running step."""
    if progress.step != state.step.name:
        return {}
    busy = state.nodes_in("at work", "going back")
    return {node: message for node, message in progress.progress_lines.items() if node in busy}


class _ChangeTable:
    """A live table that shows the most recent observation of the run."""

    def __init__(self) -> None:
        self._observation: ObservedChange | None = None
        self._phase_starts: dict[str, float] = {}
        self._phase_durations: dict[str, float] = {}
        self._spinner = Spinner("dots", style="cyan")

    def show(self, observation: ObservedChange) -> None:
        now = time.monotonic()
        previous_phase = self._observation.phase if self._observation else ""
        if observation.phase and observation.phase not in self._phase_starts:
            self._phase_starts[observation.phase] = now
        if previous_phase and previous_phase != observation.phase:
            self._phase_durations[previous_phase] = now - self._phase_starts[previous_phase]
        self._observation = observation

    def __rich__(self) -> RenderableType:
        observation = self._observation
        if observation is None or not observation.phase:
            # An empty column would truncate the placeholder.
            placeholder = Table.grid(Column(width=1), Column(), padding=(0, 1))
            placeholder.add_row(self._spinner, "waiting")
            return placeholder
        rows = Table.grid(Column(width=1), Column(), Column(overflow="fold"), padding=(0, 1))
        phases = (*_phases_of(observation), *(["Rollback"] if self._has_rollback(observation) else []))
        for phase in phases:
            rows.add_row(*self._phase(phase, phases, observation))
            for state in states_of(observation):
                if state.step.phase == phase and self._is_shown(phase, state, observation):
                    progress = observation.record.progress if observation.record else None
                    rows.add_row("", *self._step(state, progress.away if progress else ()))
                    for node, message in node_messages(state, progress).items() if progress else ():
                        rows.add_row("", "", Text(f"{node}: {message}", style="dim"))
                    for line in unreachable_lines(state, progress) if progress else ():
                        rows.add_row("", "", Text(line, style="bold red"))
        if not observation.ended and any(_has_brought_back_api(each, observation) for each in states_of(observation)):
            rows.add_row("", "", Text(_API_IS_BACK, style="green"))
        return rows

    def _has_rollback(self, observation: ObservedChange) -> bool:
        return observation.phase == "Rollback" or any(mark.undo for mark in observation.marks)

    def _is_shown(self, phase: str, state: StepState, observation: ObservedChange) -> bool:
        """Return whether the step is in the current phase, has failed or was rolled back."""
        return phase == observation.phase or state.state not in ("open", "done")

    def _phase(
        self, phase: str, phases: tuple[str, ...], observation: ObservedChange
    ) -> tuple[RenderableType, RenderableType, RenderableType]:
        outcome = observation.record.outcome if observation.record else None
        is_current = phase == observation.phase
        if is_current and outcome is None:
            return self._spinner, Text(phase, style="bold"), self._note(phase, observation)
        if is_current and outcome and outcome.status != "succeeded":
            return Text("✗", style="red"), Text(phase, style="red"), outcome.error.display_code if outcome.error else ""
        reached = phases.index(observation.phase) if observation.phase in phases else -1
        # A rollback can start in any phase, so the run may not have entered all the phases that are listed before it.
        entered = phases.index(phase) <= reached if observation.phase != "Rollback" else phase in self._phase_starts
        if not entered:
            return Text("·", style="dim"), Text(phase, style="dim"), ""
        took = human_seconds(self._phase_durations[phase]) if phase in self._phase_durations else ""
        return Text("✓", style="green"), phase, Text(took, style="dim")

    def _note(self, phase: str, observation: ObservedChange) -> Text:
        if observation.question is not None:
            return Text(deadline_text(observation.question), style="bold yellow")
        if observation.record and (reason := wait_reason(observation.record.progress)):
            return Text(reason, style="yellow")
        return Text(human_seconds(max(1.0, time.monotonic() - self._phase_starts[phase])), style="dim")

    def _step(self, state: StepState, unreachable: Collection[str]) -> tuple[RenderableType, RenderableType]:
        mark, style = MARKS[state.state]
        nodes = Text()
        for node, node_state in state.nodes.items():
            nodes.append(f"{node} ")
            nodes.append(f"{MARKS[node_state][0]}  ", style=MARKS[node_state][1])
        nodes.append(running_text(state, unreachable), style="dim")
        return Text.assemble((f"{mark} ", style), state.step.name), nodes
