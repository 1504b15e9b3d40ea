"""Show a backup run's progress on standard error: a live table on a terminal, otherwise a line per change."""

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from rich.console import Console, RenderableType
from rich.live import Live
from rich.padding import Padding
from rich.progress_bar import ProgressBar
from rich.spinner import Spinner
from rich.table import Column, Table
from rich.text import Text

from holdfast.cli.output.render import echo, timestamp_prefix
from holdfast.common.text.figures import human_bytes, human_seconds
from holdfast.runs.following import Observation

if TYPE_CHECKING:
    from holdfast.models.run import Outcome, Progress

BAR_WIDTH = 30


def show_run(screen: Console, observations: Iterable[Observation], *, indent: int = 0) -> Observation:
    """Show every observation, and return the last one."""
    if screen.is_terminal:
        return _show_live(screen, observations, indent)
    return _show_lines(screen, observations, indent)


def _show_live(screen: Console, observations: Iterable[Observation], indent: int) -> Observation:
    view = _PhaseTable()
    with Live(Padding(view, (0, 0, 0, indent), expand=False), console=screen, refresh_per_second=10):
        for observation in observations:
            view.observation = observation
    return _require_observation(view.observation)


def _show_lines(screen: Console, observations: Iterable[Observation], indent: int) -> Observation:
    last: Observation | None = None
    previous = ""
    for last in observations:
        for line in _new_lines(last, previous):
            # If no time was recorded, use the current time. For a finished run's phases, leave the time blank instead.
            now = None if last.ended and line in last.entered_phases else datetime.now(UTC)
            echo(screen, f"{timestamp_prefix(last.phase_started_at(line) or now)} {line}", indent=indent)
            previous = line
    return _require_observation(last)


def _require_observation(observation: Observation | None) -> Observation:
    if observation is None:
        raise ValueError("the run was never observed")
    return observation


def _new_lines(observation: Observation, previous: str) -> Iterator[str]:
    """Yield the new lines since `previous`, including phases that started and ended between two polls."""
    previous_phase = previous.split()[0] if previous else ""
    start = observation.entered_phases.index(previous_phase) + 1 if previous_phase in observation.entered_phases else 0
    yield from observation.entered_phases[start:-1] if previous_phase != observation.phase else ()
    line = observation.phase
    progress = observation.progress
    if progress is not None and not observation.ended:
        line += f" {node_messages(progress) or f'{percentage(progress)} % of {human_bytes(progress.total)}'}"
    if line and line != previous and (line != observation.phase or previous_phase != observation.phase):
        yield line


def node_messages(progress: "Progress") -> str:
    return "; ".join(f"{node}: {message}" for node, message in progress.progress_lines.items())


def percentage(progress: "Progress") -> int:
    return min(100, round(100 * progress.done / progress.total))


class _PhaseTable:
    """Live table of the last observation."""

    def __init__(self) -> None:
        self._observation: Observation | None = None
        self._phase_started_at = time.monotonic()
        self._spinner = Spinner("dots", style="cyan")

    @property
    def observation(self) -> Observation | None:
        return self._observation

    @observation.setter
    def observation(self, observation: Observation) -> None:
        if self._observation is None or observation.phase != self._observation.phase:
            self._phase_started_at = time.monotonic()
        self._observation = observation

    def __rich__(self) -> RenderableType:
        rows = Table.grid(Column(width=1), Column(width=8), Column(min_width=8), padding=(0, 1))
        elapsed = human_seconds(max(1.0, time.monotonic() - self._phase_started_at))
        if self._observation is None or not self._observation.phase:
            rows.add_row(self._spinner, "waiting", Text(elapsed, style="dim"))
            return rows
        for phase in self._observation.phases:
            rows.add_row(*self._row(phase, self._observation, elapsed))
        return rows

    def _row(
        self, phase: str, observation: Observation, elapsed: str
    ) -> tuple[RenderableType, RenderableType, RenderableType]:
        outcome = observation.record.outcome if observation.record else None
        if phase not in observation.entered_phases:
            return Text("·", style="dim"), Text(phase, style="dim"), ""
        if phase != observation.phase or (outcome and outcome.status == "succeeded"):
            return Text("✓", style="green"), phase, Text(_phase_statistics(phase, outcome), style="dim")
        if outcome:
            return Text("✗", style="red"), Text(phase, style="red"), outcome.error.code if outcome.error else ""
        return self._spinner, Text(phase, style="bold"), _bar(observation.progress) or Text(elapsed, style="dim")


def _phase_statistics(phase: str, outcome: "Outcome | None") -> str:
    """Return the statistics of a finished phase, or ""."""
    if outcome is None or outcome.figures is None:
        return ""
    figures = outcome.figures
    if phase == "Snapshot":
        sizes = f"{human_bytes(figures.raw_size)}, compressed {human_bytes(figures.size)}"
        return f"{human_seconds(figures.snapshot_seconds)}  {sizes}"
    if phase == "Verify":
        return f"{human_seconds(figures.verify_seconds)}  revision {figures.revision}, {figures.live_keys} keys"
    return ""


def _bar(progress: "Progress | None") -> RenderableType | None:
    if progress is None:
        return None
    if message := node_messages(progress):
        return Text(message, style="dim")
    grid = Table.grid(padding=(0, 1))
    size = f"{human_bytes(progress.done)} of {human_bytes(progress.total)}"
    grid.add_row(
        ProgressBar(total=progress.total, completed=progress.done, width=BAR_WIDTH),
        Text(f"{percentage(progress):3d} %  {size}"),
    )
    return grid


@contextmanager
def byte_bar(screen: Console, title: str, total: int) -> Iterator[Callable[[int], None]]:
    """Show a progress bar on a terminal. Yields a function to call with the number of bytes done."""
    from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TransferSpeedColumn

    columns = (TextColumn("{task.description}"), BarColumn(), DownloadColumn(), TransferSpeedColumn())
    with Progress(*columns, console=screen, disable=not screen.is_terminal, transient=True) as progress:
        task = progress.add_task(title, total=total)
        yield lambda done: progress.update(task, completed=done)
