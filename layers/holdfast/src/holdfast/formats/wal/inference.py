"""Infer which of a log's writes succeeded, and at which revisions, when the database is too damaged for a replay.

In a replay, one lost record fails a comparison, shifts all later revisions, and so fails all later comparisons. Here,
each surviving record and each client's condition pins a write to its revision, so a wrong guess stays local.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from holdfast.formats.wal.requests import Alarm, Revoke, Span
from holdfast.formats.wal.writes import Write, Writes


class KeyState(NamedTuple):
    """A key's newest known record. `digest` is None for a tombstone."""

    modified: int = 0
    digest: int | None = None
    created: int = 0
    version: int = 0
    lease: int = 0


@dataclass(slots=True)
class Step:
    """The writes of one revision."""

    writes: list[Write]
    revision: int = 0


def infer_steps(
    writes: Writes,
    found: Mapping[bytes, KeyState],
    pins: Mapping[int, int],
    tombstones: Mapping[int, set[bytes]] | None = None,
) -> list[Step]:
    """`found` has the surviving record of each key that the log touches. `pins` maps entries to their revisions.

    `tombstones` has the deleted keys of each revision after the last pin.
    """
    inference = _Inference(found, _ascending(pins))
    entries: list[tuple[int, Write | Span | Revoke | Alarm]] = [*writes.ranges, *writes.alarms]
    entries += ((entry, Revoke(lease)) for entry, lease in writes.revocations)
    entries += ((each.entry, each) for of_key in writes.by_key.values() for each in of_key if each.is_plain)
    for entry, request in sorted(entries, key=lambda each: each[0]):
        inference.add(entry, request)
    steps = inference.steps
    known = _ascending({number: each.revision for number, each in enumerate(steps) if each.revision})
    first = min(known, default=0)
    revision = known.get(first, max((each.modified for each in found.values()), default=1) + 1) - first - 1
    for number, step in enumerate(steps):
        revision = known.get(number) or _next_revision(revision, step, tombstones or {})
        step.revision = max(revision, 2)
    return steps


def _next_revision(previous: int, step: Step, tombstones: Mapping[int, set[bytes]]) -> int:
    """Skip the deletions that have no step, such as the expiry of a lease whose keys are older than the log."""
    deleted = {each.key for each in step.writes if each.digest is None}
    revision = previous + 1
    while revision in tombstones and tombstones[revision].isdisjoint(deleted):
        revision += 1
    return revision


def _ascending(revisions: Mapping[int, int]) -> dict[int, int]:
    """Keep the longest series that ascends. The others are coincidences, such as a value that was written twice."""
    ends: list[int] = []
    before: dict[int, int | None] = {}
    for place in sorted(revisions):
        length = bisect_left(ends, revisions[place], key=revisions.__getitem__)
        before[place] = ends[length - 1] if length else None
        ends[length : length + 1] = [place]
    kept, last = {}, ends[-1] if ends else None
    while last is not None:
        kept[last], last = revisions[last], before[last]
    return kept


class _Inference:
    def __init__(self, found: Mapping[bytes, KeyState], pins: Mapping[int, int]) -> None:
        self.steps: list[Step] = []
        self._found, self._pins = found, pins
        self._reached = min(pins.values(), default=1 << 63)
        self._last: dict[bytes, tuple[Write, Step]] = {}
        self._alarms: set[tuple[int, int]] = set()
        self._attached: defaultdict[int, set[bytes]] = defaultdict(set)
        self._revoked: set[int] = set()
        for key, state in found.items():
            self._attached[state.lease].add(key)

    def add(self, entry: int, request: Write | Span | Revoke | Alarm) -> None:
        match request:
            case Alarm(member_id, kind, is_raised):
                (self._alarms.add if is_raised else self._alarms.discard)((member_id, kind))
            case Revoke(lease) if lease:
                self._revoked.add(lease)
                keys = [key for key in self._attached.pop(lease, ()) if self._current(key).lease == lease]
                self._add_step([Write(entry, key, None) for key in sorted(keys)])
            case Span():
                keys = [key for key in {*self._found, *self._last} if request.has(key) and self._exists(key)]
                self._add_step([Write(entry, key, None) for key in sorted(keys)])
            case Write() if entry in self._pins or self._succeeds(request):
                if request.if_modified and request.key in self._last:
                    earlier = self._last[request.key][1]
                    earlier.revision = earlier.revision or request.if_modified
                self._reached = self._pins.get(entry, self._reached)
                self._add_step([request], self._pins.get(entry, 0))

    def _add_step(self, writes: list[Write], revision: int = 0) -> None:
        if writes:
            self.steps.append(Step(writes, revision))
        for each in writes:
            self._last[each.key] = each, self.steps[-1]
            self._attached[each.lease].add(each.key)

    def _current(self, key: bytes) -> Write | KeyState:
        return self._last[key][0] if key in self._last else self._found.get(key, KeyState())

    def _exists(self, key: bytes) -> bool:
        current = self._current(key)
        return current.digest is not None and (isinstance(current, Write) or current.created < self._reached)

    def _succeeds(self, write: Write) -> bool:
        """A client got the revision in its condition from etcd, so only an earlier write can have outdated it."""
        if write.digest is not None and (self._alarms or write.lease in self._revoked):
            return False
        if 0 in (write.if_modified, write.if_version):
            return write.digest is not None and not self._exists(write.key)
        if write.key not in self._last:
            return not write.is_unconditional or write.digest is not None or write.key in self._found
        last, step = self._last[write.key]
        if last.digest is None:
            return write.is_unconditional and write.digest is not None
        if write.if_modified:
            return write.if_modified > (last.if_modified or 0) and write.if_modified >= step.revision
        return write.if_version is None or write.if_version > (last.if_version or 0)
