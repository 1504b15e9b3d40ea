"""Schedules in a data folder's SQLite file. `holdfast scheduler` fires them."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import NamedTuple

from holdfast.adapters.sqlite import Database
from holdfast.models.schedule import Purpose, ScheduleRequest


class StoredSchedule(NamedTuple):
    """`fired_at` is None until the schedule fires for the first time."""

    request: ScheduleRequest
    applied_at: datetime
    fired_at: datetime | None


class SqliteSchedules:
    def __init__(self, database: Database, clock: Callable[[], datetime]) -> None:
        self._database, self._clock = database, clock

    def apply(self, request: ScheduleRequest) -> bool:
        with self._database.transaction():
            new = not self.remove(request.cluster_id, request.purpose)
            values = request.cluster_id, request.purpose, request.model_dump_json(), self._clock().timestamp()
            self._database.change("INSERT INTO schedules VALUES (?, ?, ?, ?, NULL)", *values)
        return new

    def get(self, cluster_id: str, purpose: Purpose = "backup") -> ScheduleRequest | None:
        row = self._database.row("SELECT request FROM schedules WHERE cluster = ? AND purpose = ?", cluster_id, purpose)
        return ScheduleRequest.model_validate_json(row["request"]) if row else None

    def remove(self, cluster_id: str, purpose: Purpose = "backup") -> bool:
        return self._database.change("DELETE FROM schedules WHERE cluster = ? AND purpose = ?", cluster_id, purpose)

    def enabled(self) -> list[StoredSchedule]:
        """List the schedules that are not paused. Those that have waited longest come first."""
        schedules = (
            StoredSchedule(
                ScheduleRequest.model_validate_json(row["request"]),
                datetime.fromtimestamp(row["applied_at"], UTC),
                datetime.fromtimestamp(row["fired_at"], UTC) if row["fired_at"] else None,
            )
            for row in self._database.rows("SELECT * FROM schedules ORDER BY fired_at, cluster, purpose")
        )
        return [each for each in schedules if each.request.enabled]

    def move(self, request: ScheduleRequest, was: datetime | None, to: datetime | None) -> bool:
        """Change when a schedule last fired, in whole seconds. Returns False if another process has changed it."""
        old, new = (int(each.timestamp()) if each else None for each in (was, to))
        statement = "UPDATE schedules SET fired_at = ? WHERE cluster = ? AND purpose = ? AND fired_at IS ?"
        return self._database.change(statement, new, request.cluster_id, request.purpose, old)
