"""What several data folders keep in one store: its owner, and the end of the continuous log."""

from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from builders.services import START
from doubles.memory_signing import MemorySigningKey
from doubles.memory_state import MemoryCaptures
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.store_owner import StoreOwner
from holdfast.continuous.stored_heads import StoredHeads
from holdfast.errors import RefusedError
from holdfast.models.continuous import CaptureState
from holdfast.models.storage import StorageSpec

CLUSTER, KEY = "prod-1", "prod-1/backup/manifest.json"
STORAGE = StorageSpec(endpoint="https://s3.example", bucket="backups", credentials="holdfast-store/lab")


@dataclass
class Folder:
    folder_id: str
    host: str = "host"
    path: str = "/data"
    notes: dict[str, str] = field(default_factory=dict)

    def note(self, name: str) -> str | None:
        return self.notes.get(name)

    def put_note(self, name: str, value: str) -> None:
        self.notes[name] = value


def owner_in(bucket: MemoryBucket, folder: Folder) -> StoreOwner:
    return StoreOwner(bucket, lambda _: STORAGE, folder, lambda: folder, lambda: b"key", lambda: START, lambda _: None)


def test_a_folder_that_was_replaced_a_moment_ago_removes_and_writes_nothing() -> None:
    bucket = MemoryBucket()
    old, new = owner_in(bucket, Folder("a" * 16)), owner_in(bucket, Folder("b" * 16))
    old.before_change(KEY, is_removal=False)
    new.note_recovered(CLUSTER, bucket)
    new.take_over(CLUSTER)

    new.before_change(KEY, is_removal=True)
    for is_removal in (True, False):
        with pytest.raises(RefusedError, match="store_owned"):
            old.before_change(KEY, is_removal=is_removal)


def test_a_recovered_folder_finds_the_last_capture_in_the_store() -> None:
    bucket, signing = MemoryBucket(), Signing(MemorySigningKey())
    old, new = (
        StoredHeads(MemoryCaptures(), bucket, lambda _: True, lambda: [CLUSTER], lambda: signing) for _ in range(2)
    )
    timeline = "20261120T154300Z-start-1a2b3c"
    first = CaptureState(cluster_id=CLUSTER, timeline=timeline, revision=10, chain="0" * 64, until=START)
    last = first.model_copy(update={"serial": 2, "revision": 20, "until": START + timedelta(minutes=1)})
    assert (old.advance(first), old.advance(last)) == (True, True)
    assert new.get(CLUSTER) == last.model_copy(update={"serial": 0})
