"""Decide which segments of a timeline go into which roll-up."""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from holdfast.models.continuous import LogFile, TimelineHead

# Roll-ups are made hourly. The margin keeps a late run from leaving a tiny second one.
_MAX_PERIOD = timedelta(minutes=90)
# A roll-up is built in memory. An hour of 10,000 revisions a minute takes about 40 MB.
_MAX_BYTES = 64 << 20


def replaces(rollup: LogFile, segment: LogFile) -> bool:
    return (
        (rollup.kind, segment.kind, rollup.timeline) == ("rollup", "segment", segment.timeline)
        and rollup.after <= segment.after
        and segment.last <= rollup.last
        and segment.until <= rollup.until
    )


def replaced_segments(files: Sequence[LogFile]) -> dict[LogFile, list[LogFile]]:
    """Map each roll-up to the segments that it replaces, if any are left. Locks can keep a month of them."""
    rollups = sorted((file for file in files if file.kind == "rollup"), key=_position)
    replaced: dict[LogFile, list[LogFile]] = {}
    for segment in (file for file in files if file.kind == "segment"):
        later = range(bisect_left(rollups, _position(segment), key=_position), len(rollups))
        if rollup := next((rollups[index] for index in later if replaces(rollups[index], segment)), None):
            replaced.setdefault(rollup, []).append(segment)
    return replaced


def _position(file: LogFile) -> tuple[str, datetime]:
    return file.timeline, file.until


def without_replaced(files: Sequence[LogFile]) -> list[LogFile]:
    """Omit the segments that a roll-up replaces. They are about to be deleted."""
    replaced = {segment.key for segments in replaced_segments(files).values() for segment in segments}
    return [file for file in files if file.key not in replaced]


def undone_segments(files: Iterable[LogFile]) -> set[LogFile]:
    """Return a timeline's segments that are ahead of a later capture, so that their polls date nothing.

    A capture died before it could record such a segment, and a restore that etcd does not show then undid its writes.
    Two captures that run at once can look the same, so the events may still be needed.
    """
    ordered = sorted((file for file in files if file.kind != "mismatch"), key=lambda file: file.last)
    lasts = [file.last for file in ordered]

    def is_undone(segment: LogFile) -> bool:
        behind = ordered[bisect_left(lasts, segment.after) : bisect_left(lasts, segment.last)]
        return any(file.until > segment.until for file in behind)

    return {file for file in ordered if file.kind == "segment" and is_undone(file)}


def segment_groups(files: Iterable[LogFile], head: TimelineHead | None) -> list[list[LogFile]]:
    """Group a timeline's segments into roll-ups, oldest first. Segments beyond the head wait for a later run."""
    segments = (file for file in files if file.kind == "segment")
    ready = (each for each in segments if head is None or (each.last <= head.revision and each.until <= head.until))
    groups: list[list[LogFile]] = []
    last = size = 0
    for segment in sorted(ready, key=lambda each: (each.after, each.until)):
        is_full = bool(groups) and (
            size + segment.size > _MAX_BYTES or segment.until - groups[-1][0].until > _MAX_PERIOD
        )
        if not groups or is_full or segment.after > last:
            groups.append([])
            last = size = 0
        groups[-1].append(segment)
        last, size = max(last, segment.last), size + segment.size
    return groups
