"""Drill ids, and the keys of drill records.

    <cluster>/drills/<countdown>.<drill>.<backup>.<result>.<level>.<reason>.<restore milliseconds>.json

The key contains every field that a listing shows. The countdown decreases over time, so the newest drill sorts first,
and one LIST call returns a cluster's latest results no matter how many records it has. The level ends in `-undecrypted`
if decryption was skipped.
"""

import hashlib
from datetime import UTC, datetime

from pydantic import TypeAdapter

from holdfast.errors import InvalidInputError, none_on
from holdfast.models.drill import DrillEntry, DrillId

_DRILL_ID: TypeAdapter[str] = TypeAdapter(DrillId)
_COUNTDOWN_FROM = 9_999_999_999
_ABSENT = "none"
_UNDECRYPTED = "-undecrypted"
# A key prefix omits the countdown's last six digits, so it covers this many seconds (11.6 days).
_PREFIX_SECONDS = 1_000_000


def new_drill_id(moment: datetime, seed: str) -> str:
    """Return an id such as `20261120T030000Z-d-1a2b3c`. The same moment and seed give the same id."""
    return f"{moment.astimezone(UTC):%Y%m%dT%H%M%SZ}-d-{hashlib.sha256(seed.encode()).hexdigest()[:6]}"


def drill_time(drill_id: str) -> datetime:
    """Return the time in a drill id. Raises InvalidInputError `drill_id_invalid`."""
    try:
        stamp = _DRILL_ID.validate_python(drill_id).partition("-")[0]
        return datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    except ValueError as error:
        raise InvalidInputError(
            "drill_id_invalid",
            f"{drill_id[:80]!r} is not a drill id such as 20261120T030000Z-d-1a2b3c",
            hint="List the drills: holdfast drill list",
        ) from error


def execution_name(cluster_id: str, drill_id: str) -> str:
    return f"{cluster_id}-{drill_id}"


def drill_id_of_execution(cluster_id: str, execution: str, started_at: datetime) -> str:
    """Return the drill id in an execution's name.

    If the name has none, as when the drill was started in the console, derive an id from the name and start time.
    """
    candidate = execution.removeprefix(f"{cluster_id}-")
    if candidate != execution and none_on("drill_id_invalid", lambda: drill_time(candidate)) is not None:
        return candidate
    return new_drill_id(started_at, execution)


def drills_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/drills/"


def period_prefixes(cluster_id: str, start: datetime, end: datetime) -> list[str]:
    """Return key prefixes that cover at least the drills of a period, newest first."""
    first, last = ((_COUNTDOWN_FROM - int(moment.timestamp())) // _PREFIX_SECONDS for moment in (end, start))
    return [f"{drills_prefix(cluster_id)}{digits:04}" for digits in range(first, last + 1)]


def record_prefix(cluster_id: str, drill_id: str) -> str:
    countdown = _COUNTDOWN_FROM - int(drill_time(drill_id).timestamp())
    return f"{drills_prefix(cluster_id)}{countdown:010}.{drill_id}."


def record_key(entry: DrillEntry) -> str:
    millis = _ABSENT if entry.restore_seconds is None else str(round(entry.restore_seconds * 1000))
    level = entry.level + (_UNDECRYPTED if entry.decryption_skipped else "")
    fields = (entry.backup_id or _ABSENT, entry.result, level, entry.reason, millis, "json")
    return record_prefix(entry.cluster_id, entry.drill_id) + ".".join(fields)


def parse_record_key(cluster_id: str, key: str) -> DrillEntry | None:
    """Return the entry encoded in a key, or None if the key is not a drill record's."""
    try:
        _, drill_id, backup, result, level, reason, millis, _ = key.split(".")
        entry = DrillEntry.model_validate(
            {
                "cluster_id": cluster_id,
                "drill_id": drill_id,
                "backup_id": None if backup == _ABSENT else backup,
                "requested_at": drill_time(drill_id),
                "result": result,
                "level": level.removesuffix(_UNDECRYPTED),
                "decryption_skipped": level.endswith(_UNDECRYPTED),
                "reason": reason,
                "restore_seconds": None if millis == _ABSENT else abs(int(millis)) / 1000,
            }
        )
        return entry if record_key(entry) == key else None
    except ValueError, OverflowError, InvalidInputError:
        return None


def log_key(entry: DrillEntry) -> str:
    return f"{entry.cluster_id}/drill-logs/{entry.drill_id}.log"
