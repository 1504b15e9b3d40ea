"""Record how a data folder's scheduler runs, to detect missed runs and to decide whether anything captures.

A log breaks off unless it is captured every few minutes, and each new one needs a backup. So only a scheduler that
keeps running captures, or one that cron has been starting every minute. Otherwise the log is idle, which is no fault.
A scheduler that was killed is still expected to capture, until cron takes its place.
"""

import json
from collections.abc import Callable
from datetime import datetime, timedelta
from itertools import pairwise

from holdfast.adapters.sqlite import Database
from holdfast.common.timeouts import MAX_LAG
from holdfast.models.base import Model

_NOTE = "scheduler record"
_MINUTE = timedelta(minutes=1)
_LONGEST_PAUSE = timedelta(seconds=150)
# Two runs in a row are not enough, because they may be manual.
_STEADY_AFTER = timedelta(seconds=170)
_RENEWAL = timedelta(seconds=30)
# Fewer rounds than this may be manual, and show no pace.
_KEPT_ROUNDS = 4
_MISSED_ROUNDS = 3
# For a scheduler whose pace is not known yet.
_SILENCE = timedelta(minutes=15)


class SchedulerRecord(Model):
    checked_at: datetime | None = None  # when a scheduler last checked what is due
    rounds: tuple[datetime, ...] = ()  # the last minutes in which one ran, oldest first
    is_service: bool = False  # one is running until it is stopped, or was killed
    attended_at: datetime | None = None  # when one last could capture
    steady_since: datetime | None = None  # since when cron has been starting one without a pause

    @property
    def allowed_silence(self) -> timedelta | None:
        """How long after its last round a scheduler has missed three, or None if its pace is unknown."""
        if len(self.rounds) < _KEPT_ROUNDS:
            return None
        interval = max(later - earlier for earlier, later in pairwise(self.rounds))
        return _MISSED_ROUNDS * interval + _MINUTE


def read_scheduler_record(database: Database) -> SchedulerRecord:
    if text := database.note(_NOTE):
        return SchedulerRecord.model_validate_json(text)
    # Before 0.10, each field had a note of its own.
    fields = {
        "checked_at": database.note("scheduler"),
        "rounds": json.loads(database.note("scheduler rounds") or "[]"),
        "is_service": bool(database.note("scheduler service")),
        "attended_at": database.note("captures attended"),
        "steady_since": database.note("scheduler steady"),
    }
    return SchedulerRecord.model_validate(fields)


class Attendance:
    def __init__(self, database: Database, clock: Callable[[], datetime]) -> None:
        self._database, self._clock = database, clock

    @property
    def is_expected(self) -> bool:
        """Whether something is capturing, or should be."""
        return self._read().is_service or self.is_recent

    @property
    def is_recent(self) -> bool:
        return self._age(self._read().attended_at) <= MAX_LAG

    @property
    def is_missing(self) -> bool:
        """Whether no scheduler has run yet, or one has missed three of its rounds."""
        record = self._read()
        return record.checked_at is None or self._clock() - record.checked_at > (record.allowed_silence or _SILENCE)

    def record_start(self) -> None:
        """Record that a scheduler is running, and means to continue. Its pace is known from the start."""
        record = self._read()
        if record.is_service and self._age(record.attended_at) <= _RENEWAL:
            return
        now = self._clock()
        rounds = tuple(_minute_of(now) - back * _MINUTE for back in reversed(range(_KEPT_ROUNDS)))
        self._update(checked_at=now, rounds=rounds, is_service=True, attended_at=now)

    def record_stop(self) -> None:
        """Record that the operator has stopped the scheduler."""
        self._update(is_service=False)

    def record_single_run(self) -> bool:
        """Record the start of `scheduler --once`, and return whether it should capture."""
        record = self._read()
        now = self._clock()
        steady_since = record.steady_since
        if steady_since is None or self._age(record.checked_at) > _LONGEST_PAUSE:
            steady_since = now
        # Rounds that are dated in the future are from a wrong clock, and are forgotten.
        rounds = (*(minute for minute in record.rounds if minute < _minute_of(now)), _minute_of(now))
        self._update(checked_at=now, rounds=rounds[-_KEPT_ROUNDS:], steady_since=steady_since)
        if self._age(steady_since) >= _STEADY_AFTER or self._age(record.attended_at) <= _LONGEST_PAUSE:
            self._update(attended_at=now)
            return True
        if not self.is_recent:
            self.record_stop()
        return False

    def record_check(self) -> None:
        """Record that a single run is still checking what is due."""
        if self._age(self._read().checked_at) > _RENEWAL:
            self._update(checked_at=self._clock())

    def _read(self) -> SchedulerRecord:
        return read_scheduler_record(self._database)

    def _update(self, **fields: object) -> None:
        with self._database.transaction():  # several schedulers can share a folder
            self._database.put_note(_NOTE, self._read().model_copy(update=fields).model_dump_json())

    def _age(self, time: datetime | None) -> timedelta:
        return abs(self._clock() - time) if time else timedelta.max


def _minute_of(time: datetime) -> datetime:
    return time.replace(second=0, microsecond=0)
