"""The demo's output interface, which the CLI prints and tests can record."""

from collections.abc import Iterable
from typing import Protocol

from holdfast.models.backup import BackupEntry, VerificationReport
from holdfast.models.restore import RestorePlan
from holdfast.restore.outcomes.follow import ObservedChange
from holdfast.runs.following import Observation


class DemoView(Protocol):
    def step(self, title: str) -> None:
        """Start a new step."""

    def progress(self, text: str) -> None:
        """Show transient progress, replacing the previous text."""

    def note(self, text: str) -> None:
        """Show a permanent line."""

    def warn(self, text: str) -> None:
        """Show a prominent warning."""

    def run(self, observations: Iterable[Observation]) -> Observation:
        """Show a backup run until it ends, and return the last observation."""

    def backups(self, entries: list[BackupEntry], report: VerificationReport) -> None: ...

    def plan(self, plan: RestorePlan) -> None:
        """Show the diagnosis, and what is restored, lost and stopped."""

    def change(self, observations: Iterable[ObservedChange]) -> ObservedChange:
        """Show a restore until it ends, and return the last observation."""
