"""Recognize the snapshots that a distribution took itself, by their file names.

etcd-snapshot-s1-1766484000[.zip]              K3s and RKE2, scheduled: node name and Unix time
on-demand-s1-1766484000                        the same, on demand
2026-12-23T10:00:00Z_etcd.zip                  RKE1, scheduled
c-abcde-rl-x7k2p_2026-12-23T10:00:00Z.zip      RKE1, taken by Rancher

Scripts write the time in other ways, usually in the host's time zone, which the name omits:

snapshot_2026-03-18_220218.db                  OpenShift's cluster-backup.sh
etcd-20260318-2202.db, etcd-2026-03-18.db.gz   cron jobs
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import PurePosixPath

from pydantic import ValidationError

from holdfast.models.node import OwnSnapshot

_SECONDS = re.compile(r"-(\d{10})$", re.ASCII)
# RKE1 may write hyphens instead of the colons.
_TIMESTAMP = re.compile(r"(\d{4}-\d\d-\d\d)T(\d\d)[:-](\d\d)[:-](\d\d)(?![-_ ]?[AP]M\b)(Z|[+-]\d\d:?\d\d)?", re.ASCII)
# The year comes first. With the year last, 03-04-2026 could be in March or in April.
_SCRIPT_TIME = re.compile(
    r"(?<!\d)(20\d\d)([-_.]?)(\d\d)\2(\d\d)(?:[-_.T ]{0,2}(\d\d)[-_.:h]?(\d\d)(?:[-_.:m]?(\d\d))?|[-_T ](\d\d))?(?!\d)",
    re.ASCII,
)
_TWELVE_HOUR_CLOCK = re.compile(
    r"(?:[-_.T ]|at){0,4}(1[0-2]|0?[1-9])(?:[-_.:h]?(\d\d)(?:[-_.:m]?(\d\d))?)?[-_. ]?([ap])m(?![a-z\d])",
    re.ASCII | re.IGNORECASE,
)
_SCRIPT_SECONDS = re.compile(r"(?<![0-9A-Za-z])(1[4-9]\d{8})(?:\d{3})?(?![0-9A-Za-z])", re.ASCII)
_LINE = re.compile(r"(\d{1,15}) (\d{1,10}) (/.+)", re.ASCII)


def read_own_snapshots(node: str, text: str) -> tuple[OwnSnapshot, ...]:
    """Parse "SIZE MTIME PATH" lines, with MTIME in Unix seconds. Other lines are ignored."""
    lines = (_LINE.fullmatch(line) for line in text.splitlines())
    snapshots = (own_snapshot(line[3], int(line[1]), _from_unix(int(line[2])), node=node) for line in lines if line)
    return tuple(each for each in snapshots if each)


def own_snapshot(path: str, size: int, modified: datetime, *, node: str = "") -> OwnSnapshot | None:
    """Describe a snapshot file, or return None if its name is not a valid snapshot name."""
    name = PurePosixPath(path).name.removesuffix(".zip")
    try:
        return OwnSnapshot(name=name, node=node, path=path, size=size, taken_at=taken_at(name, modified))
    except ValidationError:
        return None


def taken_at(name: str, modified: datetime) -> datetime:
    """Return the timestamp in the name, capped at the file's mtime so that a backup never looks newer than it is."""
    return min((modified, *_timestamps(name)))


def has_timestamp(name: str) -> bool:
    """Return whether the name contains a timestamp in a distribution's format."""
    return any(_timestamps(name))


def time_in_name(name: str, modified: datetime) -> datetime | None:
    """Return the time that a distribution or a script wrote into a name, capped at the file's mtime, or None.

    A time without a zone is read as UTC. A bare date means the start of that day, unless the file was modified on it.
    """
    if has_timestamp(name):
        return taken_at(name, modified)
    for match in _SCRIPT_TIME.finditer(name):
        year, _, month, day, hour, minute, second, bare_hour = match.groups()
        if twelve := _TWELVE_HOUR_CLOCK.match(name, match.end(4)):
            hour, minute, second, half = twelve.groups()
            hour = str(int(hour) % 12 + (12 if half.lower() == "p" else 0))
        clock = (int(hour or bare_hour or 0), int(minute or 0), int(second or 0))
        try:
            moment = datetime(int(year), int(month), int(day), *clock, tzinfo=UTC)
        except ValueError:
            continue
        return modified if not (hour or bare_hour) and moment.date() == modified.date() else min(moment, modified)
    seconds = _SCRIPT_SECONDS.search(name)
    return min(_from_unix(int(seconds[1])), modified) if seconds else None


def _timestamps(name: str) -> Iterator[datetime]:
    if seconds := _SECONDS.search(name):
        yield _from_unix(int(seconds[1]))
    elif moment := _TIMESTAMP.search(name):
        day, hour, minute, second, zone = moment.groups()
        try:
            parsed = datetime.fromisoformat(f"{day}T{hour}:{minute}:{second}{zone or 'Z'}")
        except ValueError:
            return
        yield parsed.astimezone(UTC)


def _from_unix(seconds: int) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)
