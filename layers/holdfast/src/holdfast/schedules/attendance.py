"""Whether anything runs a data folder's captures.

A log breaks off unless it is captured every few minutes, and each new one needs a backup. So only a scheduler that
keeps running captures, or one that cron has been starting every minute. Otherwise the log is idle, which is no fault.
A scheduler that was killed is still expected to capture, until cron takes its place.
"""

from collections.abc import Callable
from datetime import datetime, timedelta

from holdfast.database import Database
from holdfast.planning.continuous.proof import MAX_LAG

# The notes: whether a scheduler should be running, when one last could capture, and since when cron has been steady.
_SERVICE, _ATTENDED, _STEADY = "scheduler service", "captures attended", "scheduler steady"
_LONGEST_PAUSE = timedelta(seconds=150)
# Two runs in a row may have been typed.
_STEADY_AFTER = timedelta(seconds=170)
_RENEWAL = timedelta(seconds=30)


class Attendance:
    def __init__(self, database: Database, clock: Callable[[], datetime]) -> None:
        self._database, self._clock = database, clock

    @property
    def is_expected(self) -> bool:
        """Whether something is capturing, or should be."""
        return bool(self._database.note(_SERVICE)) or self.is_recent

    @property
    def is_recent(self) -> bool:
        return self._age(_ATTENDED) <= MAX_LAG

    def serve(self) -> None:
        """Record that a scheduler is running, and means to continue."""
        if not self._database.note(_SERVICE) or self._age(_ATTENDED) > _RENEWAL:
            self._database.put_note(_SERVICE, "yes")
            self._stamp(_ATTENDED)

    def leave(self) -> None:
        """Record that the operator has stopped it."""
        self._database.put_note(_SERVICE, "")

    def visit(self, previous: datetime | None) -> bool:
        """Record a single run, and return whether it should capture. `previous` is when a scheduler last ran."""
        if previous is None or self._clock() - previous > _LONGEST_PAUSE or not self._database.note(_STEADY):
            self._stamp(_STEADY)
        if self._age(_STEADY) >= _STEADY_AFTER or self._age(_ATTENDED) <= _LONGEST_PAUSE:
            self._stamp(_ATTENDED)
            return True
        if not self.is_recent:
            self.leave()
        return False

    def _stamp(self, name: str) -> None:
        self._database.put_note(name, self._clock().isoformat())

    def _age(self, name: str) -> timedelta:
        text = self._database.note(name)
        return abs(self._clock() - datetime.fromisoformat(text)) if text else timedelta.max
