"""Decide which drill is due for a cluster.

Each cluster is checked once an hour, in a five-minute slot derived from its id, which spreads a fleet's drills evenly.
A check starts at most one drill. Which drill is due depends only on the drill records, so if a check is missed, the
next one makes up for it.

When a drill is due, and what it tests:

- within an hour of the first verified backup, then every night: `latest`.
- once a week, after the nightly drill, unless that drill was inconclusive: an older one, chosen at random; untested
  backups come first.
- with continuous backup: once a week, an hour before the drill of an older backup: a point in the continuous log,
  chosen at random.
- within an hour after Holdfast is updated, or after the first backup with a new version of etcd or the distribution:
  `latest`.
- while the backup schedule is paused: nightly until a drill passes, then weekly: `latest`.
"""

import hashlib
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, time, timedelta
from math import ceil
from zoneinfo import ZoneInfo

from holdfast.catalogue.rules.drill_results import is_nightly
from holdfast.models.backup import SnapshotSource
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogRange, RecoveryTarget
from holdfast.models.drill import DrillEntry, DrillReason, DrillRecord

TICK_MINUTES = 5
WEEK = timedelta(days=7)


def slot_minute(cluster_id: str) -> int:
    """Return the minute of each hour, in UTC, at which the cluster is checked."""
    return _hash(cluster_id) % (60 // TICK_MINUTES) * TICK_MINUTES


def is_in_slot(cluster_id: str, now: datetime) -> bool:
    return 0 <= now.minute - slot_minute(cluster_id) < TICK_MINUTES


def due_reason(spec: ClusterSpec, newest: str, last_week: Sequence[DrillEntry], now: datetime) -> DrillReason | None:
    """Return the kind of drill that is due, or None. `newest` is the id of the newest backup.

    While backups are paused, one passed drill a week is enough.
    """
    if not is_nightly(spec) and any(each.backup_id == newest and each.result == "passed" for each in last_week):
        return None
    night = _night_start(spec, now)
    tonight = [each for each in last_week if each.requested_at >= night]
    reasons = {each.reason for each in tonight}
    if not reasons & {"newest", "version-change"}:
        return "newest"
    return "random" if "random" not in reasons and _is_weekly_due(spec, night, tonight) else None


def is_point_due(spec: ClusterSpec, last_week: Sequence[DrillEntry], now: datetime) -> bool:
    """Return whether the weekly drill of a random point in the continuous log is due."""
    night = _night_start(spec, now)
    tonight = [each for each in last_week if each.requested_at >= night]
    is_done = any(each.reason == "random-point" for each in tonight)
    return spec.continuous is not None and not is_done and _is_weekly_due(spec, night, tonight)


def _is_weekly_due(spec: ClusterSpec, night: datetime, tonight: Sequence[DrillEntry]) -> bool:
    # Whatever kept tonight's drill from reading its backup would most likely affect another one too.
    is_conclusive = any(map(_has_read_backup, tonight))
    return spec.drill.older and night.weekday() == _hash(spec.id) % 7 and is_conclusive


def version_changed(last: DrillRecord, source: SnapshotSource, holdfast_version: str) -> bool:
    """Return whether etcd, the distribution or Holdfast changed since a drill. Unknown versions are not compared."""
    pairs = (
        (last.etcd_version, source.etcd_version),
        (last.platform_version, source.platform_version),
        (last.holdfast_version, holdfast_version),
    )
    return any(before and after and before != after for before, after in pairs)


def choose_older(backups: Sequence[str], drills: Iterable[DrillEntry], seed: str) -> str:
    """Pick one of the backups at random, preferring those that were never tested. The seed determines the choice."""
    tested = {each.backup_id for each in drills if _has_read_backup(each)}
    return min(backups, key=lambda backup: (backup in tested, _hash(seed + backup)))


def _has_read_backup(drill: DrillEntry) -> bool:
    """A drill that lacks a tool is inconclusive, but has still checked the stored files."""
    return drill.result != "inconclusive" or drill.level == "verified"


def choose_point(ranges: Sequence[LogRange], seed: str, since: datetime) -> RecoveryTarget | None:
    """Pick a recoverable second after `since` at random, or return None if there is none. The seed determines it.

    Earlier points are left out, because they may expire during the drill.
    """
    seconds = [range(ceil(max(each.start, since).timestamp()), int(each.end.timestamp())) for each in ranges]
    index = _hash(seed) % (sum(map(len, seconds)) or 1)
    for each in seconds:
        if index < len(each):
            return RecoveryTarget(at=datetime.fromtimestamp(each[index], UTC))
        index -= len(each)
    return None


def describe_schedule(spec: ClusterSpec) -> str:
    """Describe a cluster's drill schedule in one line."""
    if spec.drill.paused:
        return "paused"
    if not is_nightly(spec):
        return "weekly, while backups are paused"
    weekly = "a point in time and an older backup" if spec.continuous else "an older backup"
    older = f", and {weekly} weekly" if spec.drill.older else ""
    return f"nightly between {spec.drill.hour:02}:00 and {spec.drill.hour + 1:02}:00 {_zone(spec)}{older}"


def _night_start(spec: ClusterSpec, now: datetime) -> datetime:
    """Return the most recent start of the drill hour, in local time."""
    zone = _zone(spec)
    today = datetime.combine(now.astimezone(zone).date(), time(spec.drill.hour), zone)
    return today if today.astimezone(UTC) <= now else today - timedelta(days=1)


def _zone(spec: ClusterSpec) -> ZoneInfo:
    return ZoneInfo(spec.schedule.timezone if spec.schedule else "UTC")


def _hash(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8])
