"""Decide which bases and log files are needed to recover every point since `cutoff` that can be recovered today.

As with backups, the window ends at the newest verified backup, so nothing expires while backups are failing.

With `keep: 7d` and a verified backup on 20 November, you can restore any second since 13 November, even with
`keep_last: 1`. For that, retention keeps the first backup in every six hours, and a few others;
`holdfast retention plan` gives their reason as `continuous`.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from math import ceil

from holdfast.catalogue.rules.retention import age_reference_time
from holdfast.common.log_keys import damage_key, parse_timeline_id
from holdfast.continuous.rules.listing import LogListing
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import LogBase, LogFile, LogRange
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.timeline_record import LogTrim

# One base is kept for each such period. That bounds a merge, and lets the start of the log move on with the window.
_BASE_PERIOD_S = 6 * 3600


@dataclass(frozen=True)
class LogRetention:
    """`bases` maps the id of each backup to keep to the reason. `expired` is oldest first."""

    bases: Mapping[str, str]
    expired: tuple[LogFile, ...]
    trim: LogTrim | None = None  # None if the stored note still applies


def log_cutoff(verified: Sequence[BackupEntry], spec: ContinuousSpec, now: datetime, at_least: int) -> datetime | None:
    """Return the start of the window, or None without a verified backup. `verified` is newest first."""
    reference = age_reference_time(verified, ceil(spec.window.total_seconds() / 86_400), at_least=at_least)
    return None if reference is None else min(reference, now) - spec.window


def retain_log(
    files: Sequence[LogFile],
    ranges: Iterable[LogRange],
    cutoff: datetime,
    doubtful: Collection[str] = (),
    dropped: Collection[str] = (),
) -> LogRetention:
    """Return what to keep and what to remove. A `doubtful` base, such as one that failed its drill, replaces none.

    Of a timeline that a restore has `dropped`, the last base and what follows it outlast the window.
    """
    bases: dict[str, str] = {}
    needed_from: dict[str, int] = {}
    reach_cutoff: set[str] = set()
    for each in (each for each in ranges if each.end >= cutoff or each.timeline in dropped):
        sound = [base for base in each.bases if base.backup_id not in doubtful]
        first = [each.bases[0], *(base for base in sound if (base.finished_at or base.taken_at) <= cutoff)][-1]
        later = {_period(base): base for base in reversed(sound) if base.taken_at > first.taken_at}
        later.pop(_period(first), None)
        bases |= {base.backup_id: "continuous: a base for the points after it" for base in later.values()}
        bases[first.backup_id] = "continuous: the base for the oldest points of its range"
        needed_from[each.timeline] = min(first.revision, needed_from.get(each.timeline, first.revision))
        if each.start <= cutoff:
            reach_cutoff.add(each.timeline)
    # While a gap lies across the cutoff, the files before it show its reason.
    lasting = {*needed_from, *(file.timeline for file in files if file.until >= cutoff)}
    needed_from = {timeline: needed_from[timeline] if timeline in reach_cutoff else 0 for timeline in lasting}
    # The file with a base's own revision stays: it shows that the base belongs to this log.
    old = [file for file in files if file.until < cutoff and file.last < needed_from.get(file.timeline, file.last + 1)]
    expired = (file for file in old if file.kind != "mismatch" or not _marks_any(file, files))
    return LogRetention(bases, tuple(sorted(expired, key=lambda file: (file.timeline, file.last, file.until))))


def leftovers(listing: LogListing) -> list[LogFile]:
    """Return the damaged files, and the marks of damage in the form of markers, which outlive their files."""
    marks = (
        file.model_copy(update={"key": damage_key(file.key), "kind": "mismatch"})
        for file in (*listing.files, *listing.damaged)
    )
    return [file for file in (*listing.damaged, *marks) if file.key in listing.stored_at]


def next_trim(
    previous: LogTrim | None, files: Sequence[LogFile], expired: Sequence[LogFile], cutoff: datetime, now: datetime
) -> LogTrim | None:
    """Return the note to store, if any. A longer `keep` brings nothing back, so the note never moves backwards."""
    timelines = {file.timeline for file in files}
    if all(parse_timeline_id(each)[0] >= cutoff for each in timelines):
        return None
    revisions = {name: last for name, last in (previous.revisions if previous else {}).items() if name in timelines}
    for file in (each for each in expired if each.kind != "mismatch"):
        revisions[file.timeline] = max(file.last, revisions.get(file.timeline, 0))
    until = max(cutoff, previous.until) if previous and previous.until <= now else cutoff
    trim = LogTrim(until=until, revisions=revisions)
    return None if trim == previous else trim


def _period(base: LogBase) -> int:
    return int(base.taken_at.timestamp()) // _BASE_PERIOD_S


def _marks_any(marker: LogFile, files: Sequence[LogFile]) -> bool:
    """A marker outlives the revisions that it marks. Otherwise an interrupted removal would make them usable again."""
    data = (file for file in files if file.timeline == marker.timeline and file.kind != "mismatch")
    return any(file.after < marker.last and marker.after < file.last for file in data)
