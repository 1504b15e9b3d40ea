"""Console output of the demo: a spinner on a terminal, plain lines elsewhere."""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from holdfast.cli.output.render import echo, key_value_table
from holdfast.common.text.figures import human_seconds

if TYPE_CHECKING:
    from rich.console import Console
    from rich.status import Status

    from holdfast.models.backup import BackupEntry, VerificationReport
    from holdfast.models.restore import RestorePlan
    from holdfast.restore.outcomes.follow import ObservedChange
    from holdfast.runs.following import Observation

INDENT = 3


class ConsoleView:
    """The DemoView for a console."""

    def __init__(self, screen: "Console") -> None:
        self._screen = screen
        self._steps = 0
        self._status: Status | None = None
        self._last_topic = ""

    def __enter__(self) -> "ConsoleView":
        return self

    def __exit__(self, *_: object) -> None:
        self._stop_spinner()

    def step(self, title: str) -> None:
        self._stop_spinner()
        self._steps += 1
        self._screen.print(f"\n{self._steps}. {title}", style="bold", soft_wrap=True)

    def progress(self, text: str) -> None:
        if not self._screen.is_terminal:
            # Print lines such as "creating resources: 12 done" only once, not for every count.
            if text.partition(":")[0] != self._last_topic:
                self.note(text)
            self._last_topic = text.partition(":")[0]
            return
        if self._status is None:
            self._status = self._screen.status("")
            self._status.start()
        self._status.update(f"  {text}")

    def note(self, text: str) -> None:
        self._stop_spinner()
        for line in text.splitlines():
            self._screen.print(f"{' ' * INDENT}{line}", style="dim", soft_wrap=True)

    def warn(self, text: str) -> None:
        self._stop_spinner()
        self._screen.print(f"{' ' * INDENT}{text}", style="bold red", soft_wrap=True)

    def run(self, observations: "Iterable[Observation]") -> "Observation":
        from holdfast.cli.backups.live import show_run

        self._stop_spinner()
        return show_run(self._screen, observations, indent=INDENT)

    def backups(self, entries: "list[BackupEntry]", report: "VerificationReport") -> None:
        from holdfast.cli.backups.backup_catalog import backup_table

        self._stop_spinner()
        database = report.database
        echo(self._screen, backup_table(entries), indent=INDENT)
        self.note(
            f"read back and checked in {human_seconds(report.seconds)}: revision {database.head.revision}, "
            f"{database.live_keys} live keys, {database.records} records, "
            f"{len(database.resources)} Kubernetes resources"
        )

    def plan(self, plan: "RestorePlan") -> None:
        self._stop_spinner()
        echo(self._screen, key_value_table(_summary(plan)), indent=INDENT)

    def change(self, observations: "Iterable[ObservedChange]") -> "ObservedChange":
        from holdfast.cli.restores.change_live import show_change

        self._stop_spinner()
        return show_change(self._screen, observations, indent=INDENT)

    def _stop_spinner(self) -> None:
        if self._status is not None:
            self._status.stop()
            self._status = None


class BriefView(ConsoleView):
    """Prints one line for each run, and shows progress only on a terminal."""

    def progress(self, text: str) -> None:
        if self._screen.is_terminal:
            super().progress(text)

    def run(self, observations: "Iterable[Observation]") -> "Observation":
        for observed in observations:
            self.progress(", ".join(observed.entered_phases))
        self.note(f"phases: {', '.join(observed.entered_phases)}")
        return observed

    def plan(self, plan: "RestorePlan") -> None:
        self._stop_spinner()
        rows = (each for each in _summary(plan) if each[0] != "diagnosis")  # an earlier step has shown it
        echo(self._screen, key_value_table(rows), indent=INDENT)

    def change(self, observations: "Iterable[ObservedChange]") -> "ObservedChange":
        from holdfast.models.restore import CHANGE_PHASES

        for observed in observations:
            self.progress(f"{observed.phase} {observed.record.progress.step if observed.record else ''}")
        states = observed.execution.phases if observed.execution else (observed.phase,)
        self.note(f"phases: {', '.join(phase for phase in CHANGE_PHASES if phase in states)}")
        return observed


def _summary(plan: "RestorePlan") -> Iterator[tuple[str, str]]:
    """The diagnosis comes first, because no `member status` has shown it."""
    from holdfast.restore.approvals.brief import plan_brief
    from holdfast.restore.approvals.impact import estimate_impact

    yield from (each for each in estimate_impact(plan) if each[0] == "diagnosis")
    yield from (each for each in plan_brief(plan) if each[0] != "diagnosis")
