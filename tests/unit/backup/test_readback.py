"""Reading a snapshot back compares every byte, regardless of what the store reports."""

import io
from datetime import UTC, datetime

import pytest

from builders.snapshot_stream import blobs, database, snapshot
from doubles.storage_faults import Fault, FaultyBucket, reset
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.backup.readback import RANGE_BYTES, read_back
from holdfast.backup.rules.parts import MIB
from holdfast.backup.transfer import transfer_snapshot
from holdfast.errors import DamagedError, PermanentError, TransientError
from holdfast.models.backup import SnapshotObject

KEY = "c/b/snapshot.db.zst"
NOW = datetime(2026, 11, 20, tzinfo=UTC)
# Random data does not compress, so this takes three ranges.
INTACT = snapshot(database(5 * RANGE_BYTES // 2 // 4096))


@pytest.fixture(scope="module")
def body_and_object() -> tuple[bytes, SnapshotObject]:
    bucket = MemoryBucket()
    sent = transfer_snapshot(blobs(INTACT), bucket, KEY, part_bytes=8 * MIB, clock=lambda: NOW, progress=lambda _: None)
    return bucket.objects[KEY].body, sent


def _bucket(body: bytes) -> MemoryBucket:
    bucket = MemoryBucket()
    bucket.put(KEY, body)
    return bucket


def test_the_uploaded_snapshot_is_read_back_unchanged(body_and_object: tuple[bytes, SnapshotObject]) -> None:
    body, sent = body_and_object
    out, progress = io.BytesIO(), list[int]()
    read_back(_bucket(body), sent, out, progress=progress.append)
    assert out.getvalue() == INTACT
    assert progress == [RANGE_BYTES, 2 * RANGE_BYTES, len(body)]


@pytest.mark.parametrize("position", [6, 1000, RANGE_BYTES, -5, -40])
def test_a_flipped_bit_anywhere_in_the_object_is_refused(
    body_and_object: tuple[bytes, SnapshotObject], position: int
) -> None:
    body, sent = body_and_object
    flipped = bytearray(body)
    flipped[position] ^= 1
    with pytest.raises(DamagedError):
        read_back(_bucket(bytes(flipped)), sent, io.BytesIO())


def test_a_different_valid_snapshot_of_the_same_size_is_refused(body_and_object: tuple[bytes, SnapshotObject]) -> None:
    _, sent = body_and_object
    bucket = MemoryBucket()
    other = snapshot(database((len(INTACT) - 32) // 4096, seed=2))
    stored = transfer_snapshot(
        blobs(other), bucket, KEY, part_bytes=8 * MIB, clock=lambda: NOW, progress=lambda _: None
    )
    assert stored.size == sent.size
    with pytest.raises(DamagedError) as error:
        read_back(bucket, sent, io.BytesIO())
    assert error.value.code == "object_sha256_mismatch"


@pytest.mark.parametrize(
    ("field", "value", "code"),
    [
        ("object_sha256", "0" * 64, "object_sha256_mismatch"),
        ("raw_size", 5, "snapshot_size_mismatch"),
        ("sha256", "0" * 64, "snapshot_sha256_mismatch"),
    ],
)
def test_each_size_and_hash_in_the_manifest_is_checked(
    body_and_object: tuple[bytes, SnapshotObject], field: str, value: object, code: str
) -> None:
    body, sent = body_and_object
    with pytest.raises(DamagedError) as error:
        read_back(_bucket(body), sent.model_copy(update={field: value}), io.BytesIO())
    assert error.value.code == code


@pytest.mark.parametrize("change", [slice(None, -100), slice(None, RANGE_BYTES), slice(0)])
def test_a_truncated_object_is_damage_and_not_a_transient_error(
    body_and_object: tuple[bytes, SnapshotObject], change: slice
) -> None:
    body, sent = body_and_object
    with pytest.raises(DamagedError) as error:
        read_back(_bucket(body[change]), sent, io.BytesIO())
    assert error.value.code == "object_size_mismatch"


def test_a_connection_reset_is_a_transient_error(body_and_object: tuple[bytes, SnapshotObject]) -> None:
    body, sent = body_and_object
    with pytest.raises(TransientError):
        read_back(FaultyBucket(_bucket(body), [Fault("read", reset, call=2)]), sent, io.BytesIO())


def test_a_missing_object_is_reported(body_and_object: tuple[bytes, SnapshotObject]) -> None:
    with pytest.raises(PermanentError) as error:
        read_back(MemoryBucket(), body_and_object[1], io.BytesIO())
    assert error.value.code == "object_not_found"
