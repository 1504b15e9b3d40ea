"""Keep a data folder's capture state in the cluster's store too, so that the store alone vouches for the whole log.

    <cluster>/recovery/heads/<until>-<revision>.json    the state after a capture, signed with the folder's key

Each head is a new object, and the earlier ones are then removed. Overwriting one would leave a version every minute.
"""

import base64
import hashlib
import logging
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import is_trusted
from holdfast.adapters.state.base import Captures
from holdfast.adapters.storage.base import Bucket, read_or_none
from holdfast.common.naming import cluster_prefix
from holdfast.errors import HoldfastError, none_on
from holdfast.models.base import StoredModel
from holdfast.models.continuous import CaptureState

_LOG = logging.getLogger(__name__)
# Keeps the signature from passing for that of another document.
_FORMAT = b"holdfast-log-head-1\n"
_MAX_HEAD_BYTES = 1 << 20
_MAX_HEADS_READ = 3


class _SignedHead(StoredModel):
    state: str  # the JSON of a CaptureState, exactly as it was signed
    signature: str


@dataclass(frozen=True)
class StoredHeads:
    """The `Captures` of a data folder. `stored_clusters` returns the ids of the clusters that have a store and a log.

    A recovered folder has no state of its own, and a replaced one has an old state. So the newer of the two counts.
    """

    own: Captures
    bucket: Bucket
    has_store: Callable[[str], bool]
    stored_clusters: Callable[[], list[str]]
    signing: Callable[[], Signing]

    def get(self, cluster_id: str) -> CaptureState | None:
        own = self.own.get(cluster_id)
        if not self.has_store(cluster_id):
            return own
        try:
            stored = self._newer_head(cluster_id, own)
        except HoldfastError as error:  # whatever reads the log next reports it
            _LOG.debug("cannot read the head of %s: %s", cluster_id, error.message)
            return own
        # `advance` compares with the folder's own serial.
        return stored.model_copy(update={"serial": own.serial if own else 0}) if stored else own

    def all(self) -> dict[str, CaptureState]:
        stored = {name: state for name in self.stored_clusters() if (state := self.get(name))}
        return self.own.all() | stored

    def advance(self, state: CaptureState) -> bool:
        is_capture = self.has_store(state.cluster_id) and _is_later(state, self.get(state.cluster_id))
        if not self.own.advance(state):
            return False
        if is_capture:
            self._store(state)
        return True

    def remove(self, cluster_id: str) -> None:
        self.own.remove(cluster_id)

    def _newer_head(self, cluster_id: str, own: CaptureState | None) -> CaptureState | None:
        heads = (info for info in self.bucket.list(_prefix(cluster_id)) if info.size <= _MAX_HEAD_BYTES)
        newer = [info.key for info in heads if own is None or info.key > _key(own)]
        for key in reversed(newer[-_MAX_HEADS_READ:]):
            state = self._verified(read_or_none(self.bucket, key) or b"")
            # The key of an ended timeline's head is the greater one if the clock was ahead.
            if state and _key(state) == key and not (own and _has_ended(own, state.timeline)):
                return state
        return None

    def _verified(self, body: bytes) -> CaptureState | None:
        try:
            head = _SignedHead.model_validate_json(body)
            if is_trusted(self.signing(), _digest(head.state), base64.b64decode(head.signature, validate=True)):
                return CaptureState.model_validate_json(head.state)
        except ValueError:
            return None
        return None

    def _store(self, state: CaptureState) -> None:
        signing_key = self.signing().key
        if signing_key is None:
            return
        text, key = state.model_dump_json(), _key(state)
        head = _SignedHead(state=text, signature=base64.b64encode(signing_key.sign(_digest(text))).decode())
        earlier = [info.key for info in self.bucket.list(_prefix(state.cluster_id)) if info.key != key]
        self.bucket.put(key, head.model_dump_json().encode())
        none_on("object_locked", lambda: self.bucket.remove(earlier))  # by the bucket's default retention


def _is_later(state: CaptureState, previous: CaptureState | None) -> bool:
    """Return whether a capture has moved the log on. Other updates, such as a failure, need no new head."""
    return previous is None or _key(state) > _key(previous) or _has_ended(state, previous.timeline)


def _has_ended(state: CaptureState, timeline: str) -> bool:
    return any(head.timeline == timeline for head in state.ended)


def _digest(text: str) -> bytes:
    return hashlib.sha256(_FORMAT + text.encode()).digest()


def _prefix(cluster_id: str) -> str:
    return f"{cluster_prefix(cluster_id)}recovery/heads/"


def _key(state: CaptureState) -> str:
    return f"{_prefix(state.cluster_id)}{state.until.astimezone(UTC):%Y%m%dT%H%M%S.%fZ}-{state.revision:019}.json"
