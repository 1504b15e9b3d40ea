"""Decide when the log since the last backup has grown so large that it needs another.

A proof reads all of that log, and so does a merge. The proof has less time: 600 s on 0.29 vCPU, for about ten million
events (bench/README.md). Half of that is left for the base, and for the writes until the backup is done.
"""

from collections.abc import Sequence
from datetime import datetime

from holdfast.continuous.rules.capturing import next_backup
from holdfast.models.continuous import DueBackup, LogVolume
from holdfast.models.run import RunRecord

MAX_VOLUME = 5_000_000
# Checking this many bytes takes about as long as handling one event.
BYTES_PER_EVENT = 4096
# A capture does not know when a backup is taken, so it counts in parts, and later drops those that one covers.
_PART = MAX_VOLUME // 8


def add_volume(
    parts: Sequence[LogVolume], events: int, size: int, revision: int, now: datetime
) -> tuple[LogVolume, ...]:
    """Return the parts with a capture's events, which have `size` bytes and end at `revision`."""
    if not events:
        return tuple(parts)
    closed, amount = (parts[:-1], parts[-1].amount) if parts and parts[-1].amount < _PART else (parts, 0)
    return (*closed, LogVolume(amount=amount + events + size // BYTES_PER_EVENT, revision=revision, until=now))


def is_too_large(parts: Sequence[LogVolume]) -> bool:
    return sum(each.amount for each in parts) >= MAX_VOLUME


def settle_volume(
    parts: Sequence[LogVolume], runs: Sequence[RunRecord], now: datetime
) -> tuple[tuple[LogVolume, ...], DueBackup | None]:
    """Return the parts that no backup covers; or, if they are too large, none and the backup that will cover them."""
    left = tuple(each for each in parts if next_backup(_backup_for(each), runs, now) is not None)
    return ((), _backup_for(left[-1])) if is_too_large(left) else (left, None)


def _backup_for(part: LogVolume) -> DueBackup:
    return DueBackup(since=part.until, revision=part.revision)
