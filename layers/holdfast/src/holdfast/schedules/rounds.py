"""How often a data folder's scheduler usually checks what is due, so that its silence can be told from its pace."""

import json
from datetime import datetime, timedelta
from itertools import pairwise

from holdfast.database import Database

_NOTE = "scheduler rounds"
# Fewer rounds than this may have been typed, and show no pace.
_KEPT = 4
_MISSED = 3
_MINUTE = timedelta(minutes=1)


def record_round(database: Database, now: datetime) -> None:
    """Rounds that are dated after `now` are from a wrong clock, and are forgotten."""
    minute = now.replace(second=0, microsecond=0)
    earlier = [each for each in _rounds(database) if each < minute]
    database.put_note(_NOTE, json.dumps([each.isoformat() for each in (*earlier, minute)[-_KEPT:]]))


def record_service(database: Database, now: datetime) -> None:
    """Record the round of a scheduler that keeps running, whose pace is known from the start."""
    minute = now.replace(second=0, microsecond=0)
    database.put_note(_NOTE, json.dumps([(minute - back * _MINUTE).isoformat() for back in reversed(range(_KEPT))]))


def has_rounds(database: Database) -> bool:
    """Return whether a scheduler has ever run in the folder."""
    return bool(_rounds(database))


def _usual_interval(database: Database) -> timedelta | None:
    """Return the longest of the last three intervals, or None if there are not that many."""
    rounds = _rounds(database)
    return max(later - earlier for earlier, later in pairwise(rounds)) if len(rounds) == _KEPT else None


def allowed_silence(database: Database) -> timedelta | None:
    """Return how long after its last round a scheduler has missed three, or None if its pace is unknown."""
    interval = _usual_interval(database)
    return interval and _MISSED * interval + _MINUTE


def _rounds(database: Database) -> list[datetime]:
    return [datetime.fromisoformat(each) for each in json.loads(database.note(_NOTE) or "[]")]
