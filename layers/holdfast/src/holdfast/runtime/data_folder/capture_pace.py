"""Notice when a data folder has more continuous logs than its scheduler can capture in time.

Only captures that succeed count, because one that fails says nothing about this machine. And most of them must be late:
a single one shows a slow cluster.
"""

import threading
from collections.abc import Iterator
from datetime import datetime, timedelta

from holdfast.adapters.sqlite import Database
from holdfast.common.text.figures import minute
from holdfast.models.base import Model
from holdfast.models.plan import Finding, refuse

_NOTE = "late captures"
_MIN_LATE = 3
_REMEMBERED_FOR = timedelta(minutes=10)


class _Overload(Model):
    at: datetime
    late: int
    total: int


class CapturePace:
    def __init__(self, database: Database) -> None:
        self._database, self._lock = database, threading.Lock()
        self._newest: dict[str, tuple[datetime, bool]] = {}  # by cluster: when a capture ended, and whether late

    def record(self, cluster_id: str, now: datetime, *, is_late: bool) -> None:
        with self._lock:
            self._newest[cluster_id] = now, is_late
            recent = [was_late for at, was_late in self._newest.values() if abs(now - at) < _REMEMBERED_FOR]
        late = sum(recent)
        if is_late and late >= _MIN_LATE and 2 * late > len(recent):
            self._database.put_note(_NOTE, _Overload(at=now, late=late, total=len(recent)).model_dump_json())


def pace_findings(database: Database, now: datetime) -> Iterator[Finding]:
    note = database.note(_NOTE)
    overload = _Overload.model_validate_json(note) if note else None
    if overload and abs(now - overload.at) < _REMEMBERED_FOR:
        yield refuse(
            "log_lagging",
            f"this folder cannot keep up: at {minute(overload.at)}, the captures of {overload.late} of "
            f"{overload.total} clusters were over a minute late",
            "Move some clusters to another data folder, or capture less often with `continuous.every`.",
        )
