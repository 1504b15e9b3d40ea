"""A continuous log as its listing shows it. Times are minutes, and a cluster writes ten revisions in each."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from builders.history import HISTORY_START
from holdfast.common.log_keys import log_key, parse_log_key, signature_key, timeline_id
from holdfast.common.naming import backup_id
from holdfast.continuous.rules.listing import parse_listing
from holdfast.continuous.rules.recoverable import StoredLog
from holdfast.models.continuous import CaptureState, EndReason, LogBase, LogFile, LogFileKind, Timeline, TimelineReason
from holdfast.models.timeline_record import TimelineEnd, TimelineRecord

CLUSTER = "prod"


def minute(number: float) -> datetime:
    return HISTORY_START + timedelta(minutes=number)


@dataclass(frozen=True)
class ListedTimeline:
    start: int = 0
    reason: TimelineReason = "start"
    after: int = 100

    @property
    def id(self) -> str:
        return timeline_id(minute(self.start), self.reason, self.after)

    def revision(self, at: float) -> int:
        return self.after + round(10 * (at - self.start))

    def key(self, kind: LogFileKind, since: float, until: float) -> str:
        return log_key(CLUSTER, self.id, kind, self.revision(since), self.revision(until), minute(until))

    def file(self, kind: LogFileKind, since: float, until: float) -> LogFile:
        file = parse_log_key(self.key(kind, since, until), 1)
        assert file
        return file

    def segments(self, since: int, until: int) -> list[str]:
        return [self.key("segment", at, at + 1) for at in range(since, until)]

    def idle_segment(self, since: float, until: float) -> str:
        """Return a capture that found no writes."""
        return log_key(CLUSTER, self.id, "segment", self.revision(since), self.revision(since), minute(until))

    def signed_rollup(self, since: int, until: int) -> list[str]:
        key = self.key("rollup", since, until)
        return [key, signature_key(key)]

    def base(self, at: float) -> LogBase:
        return LogBase(
            backup_id=backup_id(minute(at), "recurring", ""), revision=self.revision(at), taken_at=minute(at)
        )

    def state(self, at: int, **fields: Any) -> CaptureState:
        head = {"timeline": self.id, "revision": self.revision(at), "until": minute(at), "after": self.after}
        return CaptureState.model_validate({"cluster_id": CLUSTER, "chain": "0" * 64} | head | fields)

    def record(self, since: int, end: tuple[int, EndReason] | None = None) -> TimelineRecord:
        ended = end and TimelineEnd(revision=self.revision(end[0]), until=minute(end[0]), reason=end[1])
        return TimelineRecord(timeline=self.id, after=self.after, since=minute(since), end=ended)


def stored_log(keys: Sequence[str], bases: Sequence[LogBase], **fields: Any) -> StoredLog:
    return StoredLog(CLUSTER, parse_listing((key, 1, HISTORY_START) for key in keys), bases, **fields)


def periods(timeline: Timeline) -> str:
    """Describe the ranges and gaps in their order, such as "2-4, 4-7 missing, 7-10, 10- pause"."""

    def number(moment: datetime | None) -> str:
        return f"{(moment - HISTORY_START) / timedelta(minutes=1):g}" if moment else ""

    found = [(each.start, f"{number(each.start)}-{number(each.end)}") for each in timeline.ranges]
    found += [(gap.start, f"{number(gap.start)}-{number(gap.end)} {gap.reason}") for gap in timeline.gaps]
    return ", ".join(text for _, text in sorted(found, key=lambda each: each[0]))
