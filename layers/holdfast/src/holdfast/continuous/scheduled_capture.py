"""The captures of one scheduled invocation.

A schedule fires at most once a minute, and at any second of that minute. For a shorter interval, an invocation keeps
its connection and captures until the next invocation has taken over.
"""

import time
from collections import OrderedDict
from collections.abc import Callable
from contextlib import closing
from datetime import datetime, timedelta

from holdfast.continuous.capture import capture
from holdfast.continuous.deletion_notices import send_notices
from holdfast.continuous.due_backup import ensure_backup
from holdfast.continuous.source import Source
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureEvent, CaptureState
from holdfast.runs.services import Services

_MINUTE = timedelta(minutes=1)
# Two invocations can be almost two minutes apart, and the second may have to start a new environment.
_LONGEST_STAY = timedelta(seconds=130)
_HANDOVER_CHECK = timedelta(seconds=5)
_MAX_SOURCES = 200


def longest_invocation(interval: timedelta) -> timedelta:
    """Return how long an invocation may last without delaying a capture by more than a minute."""
    return _MINUTE + _LONGEST_STAY if interval < _MINUTE else _MINUTE


class ScheduledCaptures:
    """Outlives an invocation, so that a cluster's secrets are not read again every minute."""

    def __init__(self, sleep: Callable[[float], None] = time.sleep) -> None:
        self._sleep = sleep
        self._sources: OrderedDict[str, Source] = OrderedDict()

    def run(self, services: Services, event: CaptureEvent) -> CaptureState | None:
        """Return the last state, or None if the cluster's capture is off or paused."""
        spec = services.clusters.get(event.cluster)
        if spec.continuous is None or spec.continuous.paused:
            return None
        services.pin_storage(spec)
        # A time in the future, as in an event that was typed, would make every later invocation look outdated.
        scheduled_at = min(event.scheduled_time, services.clock())
        with closing(self._source(services, spec)) as source:
            if spec.continuous.interval < _MINUTE:
                return self._repeat(services, source, scheduled_at, spec.continuous.interval)
            return ensure_backup(services, send_notices(services, capture(services, source, scheduled_at)))

    def _repeat(self, services: Services, source: Source, scheduled_at: datetime, interval: timedelta) -> CaptureState:
        """Capture once per interval. A failure ends the invocation only after its own minute."""
        began = due = services.clock()
        while True:
            due = max(due, services.clock()) + interval
            try:
                state = ensure_backup(services, send_notices(services, capture(services, source, scheduled_at)))
                if due - began > _LONGEST_STAY:
                    return state
                while (now := services.clock()) < due:
                    if now < began:  # the clock was set back
                        return state
                    self._sleep_until(services, min(due, max(now, began + _MINUTE) + _HANDOVER_CHECK))
                    newest = services.captures.get(state.cluster_id)
                    if newest and newest.scheduled_at and newest.scheduled_at > scheduled_at:
                        return state
            except HoldfastError:
                if due - began >= _MINUTE or services.clock() < began:
                    raise
                self._sleep_until(services, due)

    def _sleep_until(self, services: Services, moment: datetime) -> None:
        self._sleep(max((moment - services.clock()).total_seconds(), 0))

    def _source(self, services: Services, spec: ClusterSpec) -> Source:
        source = self._sources.pop(spec.id, None)
        if source is None or source.spec != spec:
            source = Source(services, spec, self._sleep)
        self._sources[spec.id] = source
        if len(self._sources) > _MAX_SOURCES:
            self._sources.popitem(last=False)
        return source
