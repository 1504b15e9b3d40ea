"""Assemble the responses of a watch into whole revisions."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from holdfast.formats.snapshot.events import Event, lease_of

# A poll ends with the revision that exceeds this size, which bounds the memory that a backlog needs.
MAX_POLL_BYTES = 16 << 20


class WatchResponse(NamedTuple):
    """One message of a watch. A `fragment` may end within a transaction, so `sub` is not set in its events."""

    events: Sequence[Event]
    fragment: bool
    canceled: bool


class Revisions:
    """The events from `first` to `head`, as far as they have arrived.

    A response's header is ignored, because it carries the newest revision even in the first batch. Progress
    notifications are not requested, because old releases send them too early.
    """

    def __init__(self, first: int, head: int) -> None:
        self.last = first - 1  # the last revision that has arrived completely
        self._first, self._head = first, head
        self._events: list[Event] = []
        self._size = 0

    @property
    def events(self) -> list[Event]:
        """The events up to `last`. A transaction whose last fragment has not arrived is left out."""
        return [event for event in self._events if event.revision <= self.last]

    @property
    def leases(self) -> set[int]:
        return {lease_of(event.data) for event in self.events} - {0}

    def read(self, responses: Iterable[WatchResponse]) -> None:
        """Read until the head or the size limit is reached, or the watch ends."""
        for response in responses:
            if response.canceled or self._add(response):
                return

    def _add(self, response: WatchResponse) -> bool:
        """Return whether the poll is complete."""
        events = self._events
        for revision, _, deleted, data in response.events:
            sub = events[-1].sub + 1 if events and events[-1].revision == revision else 0
            if not sub and self._complete(min(revision - 1, self._head)):
                return True
            events.append(Event(revision, sub, deleted, data))
            self._size += len(data) + 100  # with the objects that hold it
        return bool(response.events) and not response.fragment and self._complete(events[-1].revision)

    def _complete(self, revision: int) -> bool:
        self.last = revision
        # The first revision is already in the log, so stopping after it would make no progress.
        return revision >= self._head or (self._size >= MAX_POLL_BYTES and revision > self._first)
