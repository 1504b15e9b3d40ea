"""Recognize the snapshots that a distribution took itself, by their file names.

etcd-snapshot-s1-1766484000[.zip]              K3s and RKE2, scheduled: node name and Unix time
on-demand-s1-1766484000                        the same, on demand
2026-12-23T10:00:00Z_etcd.zip                  RKE1, scheduled
c-abcde-rl-x7k2p_2026-12-23T10:00:00Z.zip      RKE1, taken by Rancher
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import PurePosixPath

from pydantic import ValidationError

from holdfast.models.node import OwnSnapshot

_SECONDS = re.compile(r"-(\d{10})$", re.ASCII)
# RKE1 may write hyphens instead of the colons.
_TIMESTAMP = re.compile(r"(\d{4}-\d\d-\d\d)T(\d\d)[:-](\d\d)[:-](\d\d)(Z|[+-]\d\d:?\d\d)?", re.ASCII)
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
