"""Capture: store etcd's events since the last capture as a segment, then advance the cluster's state.

A capture takes no lease. If two run at once, both may store a segment, but only one advances the state. Overlapping
segments hold the same events, and so does the one that a killed capture leaves behind.
"""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from datetime import datetime

from holdfast.adapters.etcd.base import Changes
from holdfast.common.log_keys import timeline_id
from holdfast.continuous.deletion_notices import send_notices, tally_deletions
from holdfast.continuous.due_backup import ensure_backup
from holdfast.continuous.log import keep_segment, list_log
from holdfast.continuous.lost_state import state_from_bucket
from holdfast.continuous.rules.capturing import break_reason, is_upgraded, note_clock_correction, raft_offset
from holdfast.continuous.rules.encryption import follow_keys
from holdfast.continuous.rules.heads import next_state, old_heads
from holdfast.continuous.rules.mass_deletions import after_break
from holdfast.continuous.rules.rollups import segment_groups, without_replaced
from holdfast.continuous.rules.volume import add_volume
from holdfast.continuous.source import Source
from holdfast.errors import HoldfastError, TransientError
from holdfast.formats.kubernetes.key_names import ENCRYPTED
from holdfast.formats.snapshot.events import Event
from holdfast.formats.snapshot.log_file import first_link
from holdfast.models.continuous import CaptureState, DueBackup, LogHeader, Overlap, Poll, TimelineReason
from holdfast.runs.services import Services

_MAX_POLLS = 100


def capture_once(services: Services, cluster_id: str, *, start_backup: bool = True) -> CaptureState:
    """Capture every write up to now, and return the new state. Raises the errors of etcd and of the transport.

    A new timeline needs a backup. Without `start_backup`, the next scheduled capture starts it.
    """
    with closing(Source(services, services.clusters.get(cluster_id))) as source:
        state = send_notices(services, capture(services, source))
    return ensure_backup(services, state) if start_backup else state


def capture(services: Services, source: Source, scheduled_at: datetime | None = None) -> CaptureState:
    """Capture every write up to now through an open source. A failure is noted in the state, and raised."""
    cluster_id, began = source.spec.id, services.clock()
    try:
        for _ in range(_MAX_POLLS):
            stored, now = services.captures.get(cluster_id), services.clock()
            began = min(began, now)
            if stored and (corrected := note_clock_correction(stored, now)):
                services.captures.advance(corrected)  # before the poll, which may fail until that time has come
                continue
            if stored and not stored.corrected_at and began <= stored.until <= now:
                return stored  # another capture was faster
            state = _store_and_advance(services, source, stored, scheduled_at)
            if state and not state.corrected_at and state.until >= began:
                return state
        raise TransientError(
            "capture_behind",
            f"the log of {cluster_id} has not caught up with etcd after {_MAX_POLLS} polls",
            hint="Check the network between the function and etcd.",
        )
    except HoldfastError as error:
        with suppress(HoldfastError):  # report the first error
            _note_failure(services, cluster_id, error)
        raise


def _store_and_advance(
    services: Services, source: Source, stored: CaptureState | None, scheduled_at: datetime | None
) -> CaptureState | None:
    """Poll once. Return the new state, or None if another capture got in between."""
    state = _store(services, source, stored)
    scheduled = [each for each in (scheduled_at, stored.scheduled_at if stored else None) if each]
    update = {
        "serial": stored.serial + 1 if stored else 1,
        "route": source.route,
        "scheduled_at": max(scheduled, default=None),
        "error_code": "",
        "error_message": "",
    }
    state = state.model_copy(update=update)
    return state if services.captures.advance(state) else None


def _store(services: Services, source: Source, stored: CaptureState | None) -> CaptureState:
    state = stored or state_from_bucket(services, source)
    if state is None:
        return _start_timeline(services, source, None, "start")
    changes = source.poll(state.revision, state.route, state.db_size)
    overlap, complete = _overlap(changes, state.revision), changes.last >= state.revision
    compacted = changes.compacted or not _is_consecutive(changes, state.revision)
    reason = break_reason(state, changes.head, overlap, compacted=compacted, complete=complete)
    if reason is None:
        state = _extend(services, source, state, changes, state)
        if changes.last < changes.head.revision or not (state.corrected_at or is_upgraded(state, changes.head)):
            return state
        reason = "clock" if state.corrected_at else "upgrade"
    return _start_timeline(services, source, state, reason)


def _start_timeline(
    services: Services, source: Source, previous: CaptureState | None, reason: TimelineReason
) -> CaptureState:
    """Start a timeline that knows no encryption key yet, because the keys may have changed during the break."""
    cluster_id, changes = source.spec.id, source.poll(0, None)
    head = changes.head
    timeline = timeline_id(head.started_at, reason, head.revision)
    state = CaptureState(
        cluster_id=cluster_id,
        timeline=timeline,
        revision=head.revision,
        chain=first_link(cluster_id, timeline, head.revision),
        until=head.started_at,
        after=head.revision,
        etcd_cluster_id=head.cluster_id,
        etcd_member_id=head.member_id,
        etcd_version=head.version,
        due_backup=DueBackup(since=head.started_at, revision=head.revision),
        deletions=after_break(previous.deletions) if previous and previous.deletions else None,
    )
    return _extend(services, source, state, changes, previous)


def _extend(
    services: Services, source: Source, state: CaptureState, changes: Changes, previous: CaptureState | None
) -> CaptureState:
    """Store the events after the state's revision, even if there are none, and return the state that follows.

    `previous` differs from `state` at the start of a timeline.
    """
    head = changes.head
    events = [event for event in changes.events if event.revision > state.revision]
    # A poll must not be dated before the timeline's earlier ones.
    is_dated = max(changes.last, state.revision) == head.revision and not state.corrected_at
    poll = Poll(revision=head.revision, started_at=head.started_at, finished_at=head.finished_at)
    # A restore needs every key that its data is encrypted with, and only a backup saves the keys.
    keys = follow_keys(state, _secret_writes(events))
    header = LogHeader(
        cluster_id=state.cluster_id,
        timeline=state.timeline,
        etcd_cluster_id=head.cluster_id,
        etcd_version=state.etcd_version or head.version,
        after=state.revision,
        chain_before=state.chain,
        until=max(state.until, head.started_at) if is_dated else state.until,
        polls=(poll,) if is_dated else (),
        leases=dict(changes.lease_ttls),
        key_changes=keys.changes,
        raft_offset=raft_offset(state.raft_offset, head),
    )
    header = keep_segment(services, header, events)
    size = sum(len(event.data) for event in events)
    state = state.model_copy(
        update={
            "revision": header.last,
            "chain": header.chain,
            "until": header.until,
            "ended": next_state(previous, header, unsigned=_awaiting_rollup(services, previous, header)).ended,
            "overlap": state.overlap if state.overlap and not events else _overlap(changes, header.last, events),
            "raft_offset": header.raft_offset,
            "key_names": keys.key_names,
            "writing_keys": keys.writing_keys,
            "due_backup": DueBackup(since=head.started_at, revision=header.last) if keys.changes else state.due_backup,
            "db_size": changes.size,
            "volume": add_volume(state.volume, len(events), size, header.last, head.started_at),
        }
    )
    return tally_deletions(source.spec, state, events, head.started_at)


def _awaiting_rollup(services: Services, previous: CaptureState | None, header: LogHeader) -> set[str]:
    """Return the old timelines that still have segments, because the roll-ups have been failing or a capture died.

    Only the head vouches for those before it, and shows that those beyond it were never part of the log.
    """
    return {
        head.timeline
        for head in old_heads(previous, header.until)
        if segment_groups(without_replaced(list_log(services.reader, header.cluster_id, head.timeline)), None)
    }


def _is_consecutive(changes: Changes, after: int) -> bool:
    """Return whether no revision is missing. Each one has at least one event."""
    revisions = {event.revision for event in changes.events if event.revision > after}
    return len(revisions) == max(changes.last - after, 0)


def _overlap(changes: Changes, revision: int, later: Sequence[Event] = ()) -> Overlap | None:
    """Return the digests of the revision that was requested, or of the last of the `later` events. None if unknown."""
    events = [event for event in later or changes.events if event.revision == revision]
    whole = bool(later) or not changes.at_compaction
    if not events and changes.last <= revision:
        return None
    deletions = _digest(event for event in events if event.deleted) if whole else None
    return Overlap(puts=_digest(event for event in events if not event.deleted), deletions=deletions)


def _digest(events: Iterable[Event]) -> str:
    digest = hashlib.sha256()
    for event in events:
        digest.update(len(event.data).to_bytes(4, "big") + event.data)
    return digest.hexdigest()[:32]


def _secret_writes(events: Iterable[Event]) -> Iterator[tuple[int, bytes, bytes]]:
    """Yield the writes that may be encrypted or of a Secret, without parsing the others."""
    for event in events:
        if not event.deleted and (ENCRYPTED in event.data or b"/secrets/" in event.data):
            yield event.revision, event.key, event.value


def _note_failure(services: Services, cluster_id: str, error: HoldfastError) -> None:
    state = services.captures.get(cluster_id)
    if state is not None and state.error_code != error.code:
        update = {"serial": state.serial + 1, "error_code": error.code, "error_message": error.message[:300]}
        services.captures.advance(state.model_copy(update=update))
