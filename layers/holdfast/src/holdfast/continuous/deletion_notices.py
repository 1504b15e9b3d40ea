"""Report the deletion of a namespace or of many objects, if the cluster file has `notice_deletions`.

A capture stores the notice with the log's head, and sends it afterwards. So a repeated capture writes no second notice,
and a failure to send one never costs a capture.
"""

import logging
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Literal

from holdfast.continuous.next_changes import is_creation
from holdfast.continuous.past_objects import stored_object
from holdfast.continuous.rules.mass_deletions import Change, count_deletions, is_due, write_notice
from holdfast.errors import DamagedError, HoldfastError
from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.formats.snapshot.events import Event
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureState
from holdfast.models.deletions import DeletionNotice, DeletionTally
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
_MAX_ATTEMPTS = 5


def tally_deletions(spec: ClusterSpec, state: CaptureState, events: Iterable[Event], now: datetime) -> CaptureState:
    """Return the state with the deletions among a capture's new events, and any notice that they call for."""
    limit = spec.continuous.notice_deletions if spec.continuous else None
    tally = None
    if limit is not None:
        tally = count_deletions(state.deletions or DeletionTally(), _changes(events), limit, now)
        tally = write_notice(tally, spec.id, limit, now, is_encrypted=bool(state.key_names))
    return state.model_copy(update={"deletions": tally})


def _changes(events: Iterable[Event]) -> Iterator[Change]:
    for event in events:
        if not (event.deleted or b"/namespaces/" in event.key) or (key := parse_etcd_key(event.key)) is None:
            continue
        if event.deleted:
            yield Change(event.revision, key, "removed")
        elif key.resource == "namespaces" and (action := _namespace_action(event)):
            yield Change(event.revision, key, action)


def _namespace_action(put: Event) -> Literal["created", "requested", "terminating"] | None:
    if is_creation(put):
        return "created"
    stored = stored_object(put)
    try:
        namespace = {} if stored.encryption else stored.decoded()[0]
    except DamagedError:
        return None
    match namespace:
        # The namespace controller adds the conditions once it has begun to delete the contents.
        case {"metadata": {"deletionTimestamp": str()}, "status": {"conditions": [_, *_]}}:
            return "terminating"
        case {"metadata": {"deletionTimestamp": str()}}:
            return "requested"
    return None


def send_notices(services: Services, state: CaptureState) -> CaptureState:
    """Send the state's notices, and return the new state. A failure is logged, and a later capture retries."""
    for notice in state.deletions.unsent if state.deletions else ():
        now = services.clock()
        if not is_due(notice, now):
            continue
        attempt = notice.model_copy(update={"attempts": notice.attempts + 1, "tried_at": now})
        try:
            # The attempt is stored first, so that only one of two captures sends it.
            if not services.captures.advance(following := _replaced(state, notice, attempt)):
                break
            state = following
            services.notifier.publish_deletion(attempt)
            state = _without(services, state, attempt)
        except HoldfastError as error:
            _LOG.warning("could not report deletions in %s: %s: %s", state.cluster_id, error.code, error.message)
            break
    return state


def _without(services: Services, state: CaptureState, sent: DeletionNotice) -> CaptureState:
    """Remove a notice from the stored state, which another capture may have advanced meanwhile."""
    for _ in range(_MAX_ATTEMPTS):
        if services.captures.advance(following := _replaced(state, sent, None)):
            return following
        state = services.captures.get(state.cluster_id) or state
    return state


def _replaced(state: CaptureState, old: DeletionNotice, new: DeletionNotice | None) -> CaptureState:
    tally = state.deletions
    if tally is not None:
        unsent = (new if each == old else each for each in tally.unsent)
        tally = tally.model_copy(update={"unsent": tuple(filter(None, unsent))})
    return state.model_copy(update={"serial": state.serial + 1, "deletions": tally})
