"""Notice in a capture's events that the API server has begun to write with another encryption key.

A name says nothing about the key behind it: a rotation from key2 back to key1 usually brings a new key1. So every
change counts. Resources may use different keys at the same time, and are therefore followed separately.
"""

from collections.abc import Iterable
from typing import NamedTuple

from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.formats.kubernetes.key_names import key_label
from holdfast.models.continuous import CaptureState

# Every capture stores these in the table, which charges by the kilobyte. Secrets are always followed.
_MAX_NAMES, _MAX_RESOURCES = 20, 5
_SECRETS, _PLAIN = "secrets", ""


class KeysInUse(NamedTuple):
    """The fields of the next state, and the revisions that were the first to use another key."""

    key_names: tuple[str, ...]
    writing_keys: dict[str, str]
    changes: tuple[int, ...]


def follow_keys(state: CaptureState, writes: Iterable[tuple[int, bytes, bytes]]) -> KeysInUse:
    """Follow the revision, key and value of each write, oldest first."""
    names, writing, changes = list(state.key_names), dict(state.writing_keys), set[int]()
    for revision, key, value in writes:
        label = key_label(value) or _PLAIN
        parsed = parse_etcd_key(key)
        resource = parsed.resource if parsed else ""
        if label and label not in names:
            names.append(label)
            changes.add(revision)
        if resource == _SECRETS or (label and resource and (resource in writing or len(writing) < _MAX_RESOURCES)):
            if label not in (_PLAIN, writing.get(resource, names[-1] if names else _PLAIN)):
                changes.add(revision)
            writing[resource] = label
    return KeysInUse(tuple(names[-_MAX_NAMES:]), writing, tuple(sorted(changes)))
