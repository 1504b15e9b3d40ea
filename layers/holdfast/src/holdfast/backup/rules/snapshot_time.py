"""Decide when a snapshot was taken, if Holdfast did not take it. A file's mtime may be only the day of a copy."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from holdfast.common.text.figures import moment
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.formats.node_output.own_snapshots import time_in_name
from holdfast.models.node import OwnSnapshot
from holdfast.models.plan import Finding, warn

# Saving and uploading a snapshot takes a while, and clocks differ. Times that are this close agree.
TOLERANCE = timedelta(minutes=15)
_SOURCES = {
    "name": "the time in its name",
    "contents": "the newest Lease renewal in it",
    "user": "--taken-at",
    "file": "the file's modification time",
}


@dataclass(frozen=True)
class SnapshotTime:
    at: datetime
    source: Literal["name", "contents", "user", "file"]

    @property
    def evidence(self) -> str:
        return _SOURCES[self.source]


def time_of_adoption(snapshot: OwnSnapshot, renewed_at: datetime | None = None) -> SnapshotTime:
    """Date one of a cluster's own snapshots. `renewed_at` is the newest Lease renewal in it, if that was read."""
    named = time_in_name(snapshot.name, snapshot.taken_at)
    if renewed_at is None:
        return SnapshotTime(named, "name") if named else SnapshotTime(snapshot.taken_at, "file")
    if abs((named or snapshot.taken_at) - renewed_at) <= TOLERANCE:
        return SnapshotTime(named, "name") if named else SnapshotTime(snapshot.taken_at, "contents")
    return SnapshotTime(min(renewed_at, snapshot.taken_at), "contents")


def time_findings(cluster_id: str, snapshot: OwnSnapshot, time: SnapshotTime) -> tuple[Finding, ...]:
    """Warn if nothing but the mtime dates an adopted snapshot."""
    if time.source != "file":
        return ()
    text = (
        f"{snapshot.name} has no time in its name, so it is dated {moment(time.at)} by {time.evidence}; "
        "if the file is a copy, the snapshot is older"
    )
    hint = f"To set the time yourself: holdfast backup import {cluster_id} FILE --taken-at TIME"
    return (warn("snapshot_time_unknown", text, hint),)


def time_of_import(
    file_name: str, renewed_at: datetime | None, stated: datetime | None, *, now: datetime, force: bool = False
) -> SnapshotTime:
    """Date a file by the time that the user `stated`, by its contents, or by its name.

    Raises InvalidInputError `snapshot_time_unknown`, or RefusedError `snapshot_time_differs` unless `force` is set.
    """
    if stated:
        if renewed_at and abs(stated - renewed_at) > TOLERANCE and not force:
            raise RefusedError(
                "snapshot_time_differs",
                f"--taken-at is {moment(stated)}, but the cluster in {file_name} last renewed a Lease at "
                f"{moment(renewed_at)}",
                hint="Omit --taken-at. If the cluster's clock was wrong, or its API servers were down, add --force.",
            )
        return SnapshotTime(stated, "user")
    # The mtime says nothing here, so pass one that never applies. A name from the future then dates nothing.
    named = time_in_name(file_name, now + timedelta(days=2))
    if named and named <= now and (renewed_at is None or abs(named - renewed_at) <= TOLERANCE):
        return SnapshotTime(named, "name")
    if renewed_at:
        return SnapshotTime(min(renewed_at, now), "contents")
    raise InvalidInputError(
        "snapshot_time_unknown",
        f"{file_name} cannot be dated: it has no past time in its name, and no readable Lease",
        hint="Add the time at which it was taken, such as: --taken-at '2026-03-18 22:02 UTC'",
    )
