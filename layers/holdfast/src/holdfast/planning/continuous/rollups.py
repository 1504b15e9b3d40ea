"""Decide which segments of a timeline go into which roll-up."""

from collections.abc import Iterable, Sequence
from datetime import timedelta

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


def without_replaced(files: Sequence[LogFile]) -> list[LogFile]:
    """Omit the segments that a roll-up replaces. They are about to be deleted."""
    rollups = [file for file in files if file.kind == "rollup"][::-1]
    return [file for file in files if file.kind != "segment" or not any(replaces(each, file) for each in rollups)]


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
