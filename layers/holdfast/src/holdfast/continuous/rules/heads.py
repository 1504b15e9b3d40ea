"""The heads of a cluster's timelines, which vouch for the segments that no roll-up has signed yet."""

from collections.abc import Collection
from datetime import datetime, timedelta

from holdfast.models.continuous import CaptureState, LogHeader, TimelineHead

# An ended timeline needs its head until the next hourly roll-up. Every capture writes these, so they must not pile up.
_KEEP_ENDED = timedelta(days=2)
_MAX_ENDED = 64


def next_state(previous: CaptureState | None, header: LogHeader, *, unsigned: Collection[str] = ()) -> CaptureState:
    """Return the state that follows `previous` once the segment with this header is stored.

    `unsigned` has the timelines among `old_heads` that still await their roll-up, and so keep their heads.
    """
    return CaptureState(
        cluster_id=header.cluster_id,
        serial=previous.serial + 1 if previous else 1,
        timeline=header.timeline,
        revision=header.last,
        chain=header.chain,
        until=header.until,
        ended=_ended(previous, header, unsigned) if previous else (),
    )


def head_of(state: CaptureState | None, timeline: str) -> TimelineHead | None:
    return heads_of(state).get(timeline)


def heads_of(state: CaptureState | None) -> dict[str, TimelineHead]:
    return {head.timeline: head for head in (*state.ended, _current(state))} if state else {}


def old_heads(state: CaptureState | None, now: datetime) -> list[TimelineHead]:
    """Return the heads of the timelines that ended so long ago that they should have been rolled up."""
    return [head for head in (state.ended if state else ()) if now - _last_date(head) >= _KEEP_ENDED]


def _last_date(head: TimelineHead) -> datetime:
    return max(head.ended_at or head.until, head.until)


def _ended(previous: CaptureState, header: LogHeader, unsigned: Collection[str]) -> tuple[TimelineHead, ...]:
    dropped = [head for head in old_heads(previous, header.until) if head.timeline not in unsigned]
    ended = [head for head in previous.ended if head not in dropped]
    if previous.timeline != header.timeline:
        ended.append(_current(previous).model_copy(update={"ended_at": header.until}))
    return tuple(ended[-_MAX_ENDED:])


def _current(state: CaptureState) -> TimelineHead:
    return TimelineHead(
        timeline=state.timeline,
        revision=state.revision,
        chain=state.chain,
        until=state.until,
        after=state.after,
        corrected_at=state.corrected_at,
    )
