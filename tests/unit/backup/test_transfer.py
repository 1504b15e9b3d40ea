"""A snapshot is either stored in the bucket complete and intact, or not at all."""

import hashlib
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta

import pytest
import zstandard

from builders.snapshot_stream import blobs, broken_after, database, snapshot
from doubles.storage_faults import Fault, FaultyBucket, access_denied, clock_skew, reset, slow_down
from holdfast.adapters.storage.base import ObjectWriter
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.backup.frames import FRAME_BYTES
from holdfast.backup.rules.parts import MIB
from holdfast.backup.transfer import transfer_snapshot
from holdfast.errors import DamagedError, HoldfastError, PermanentError, TransientError
from holdfast.formats.snapshot.seekable import SeekTable
from holdfast.models.backup import SnapshotObject

KEY = "c/20261120T154300Z-r-1a2b3c/snapshot.db.zst"
START = datetime(2026, 11, 20, 15, 43, tzinfo=UTC)
# 14 MiB of random data: four frames, or two parts of up to 8 MiB.
BODY = database(3584)
INTACT = snapshot(BODY)


def _clock() -> Iterator[datetime]:
    for second in range(1_000_000):
        yield START + timedelta(seconds=second)


def _transfer(source: Iterable[bytes], writer: ObjectWriter, *, part_bytes: int = 8 * MIB) -> SnapshotObject:
    ticks = _clock()
    return transfer_snapshot(
        source, writer, KEY, part_bytes=part_bytes, clock=lambda: next(ticks), progress=lambda _: None
    )


def _assert_empty(bucket: MemoryBucket) -> None:
    assert bucket.objects == {}
    assert bucket.unfinished == []


def test_the_stored_object_unpacks_to_the_snapshot_and_matches_the_result() -> None:
    bucket = MemoryBucket()
    result = _transfer(blobs(INTACT), bucket)
    stored = bucket.objects[KEY]
    assert zstandard.ZstdDecompressor().stream_reader(stored.body, read_across_frames=True).read() == INTACT
    assert result == SnapshotObject(
        key=KEY,
        size=len(stored.body),
        object_sha256=hashlib.sha256(stored.body).hexdigest(),
        raw_size=len(INTACT),
        sha256=hashlib.sha256(BODY).hexdigest(),
        checksum=stored.checksum,
        started_at=START,
        finished_at=START + timedelta(seconds=1),
    )
    assert bucket.unfinished == []


@pytest.mark.parametrize("size", [1, 511, 32 * 1024, 5 * MIB, 40 * MIB])
def test_the_object_does_not_depend_on_the_streams_chunk_size(size: int) -> None:
    small = snapshot(BODY[: 5 * MIB]) if size < 512 else INTACT
    one, other = MemoryBucket(), MemoryBucket()
    _transfer(blobs(small, size=size), one)
    _transfer(blobs(small), other)
    assert one.objects[KEY].body == other.objects[KEY].body


def test_every_frame_but_the_last_holds_four_mebibytes() -> None:
    bucket = MemoryBucket()
    _transfer(blobs(INTACT), bucket)
    body = bucket.objects[KEY].body
    sizes = [raw for _, raw in SeekTable.from_tail(lambda start, end: body[start:end], len(body)).frames]
    assert sizes == [FRAME_BYTES] * 3 + [len(INTACT) - 3 * FRAME_BYTES]


def test_a_frame_has_its_size_and_a_checksum() -> None:
    bucket = MemoryBucket()
    _transfer(blobs(INTACT), bucket)
    parameters = zstandard.get_frame_parameters(bucket.objects[KEY].body)
    assert parameters.content_size == FRAME_BYTES
    assert parameters.has_checksum


@pytest.mark.parametrize(("pages", "parts"), [(4, 1), (1536, 2), (3584, 3)])
def test_parts_are_filled_one_after_the_other(pages: int, parts: int) -> None:
    result = _transfer(blobs(snapshot(database(pages))), MemoryBucket(), part_bytes=5 * MIB)
    assert result.checksum.endswith(f"-{parts}")


def test_progress_counts_raw_bytes_up_to_the_last_one() -> None:
    progress: list[int] = []
    transfer_snapshot(
        blobs(INTACT), MemoryBucket(), KEY, part_bytes=8 * MIB, clock=lambda: START, progress=progress.append
    )
    assert progress == [FRAME_BYTES, 2 * FRAME_BYTES, 3 * FRAME_BYTES, len(INTACT)]


def test_a_failing_source_leaves_nothing_and_its_error_is_raised() -> None:
    for position in (0, 100, 9 * MIB, len(INTACT) - 32, len(INTACT)):
        bucket = MemoryBucket()
        broken = TransientError("etcd_stream_broken", "on demand")
        with pytest.raises(TransientError) as error:
            _transfer(broken_after(INTACT, position, broken), bucket)
        assert error.value is broken
        _assert_empty(bucket)


def _flipped(position: int) -> bytes:
    data = bytearray(INTACT)
    data[position] ^= 1
    return bytes(data)


@pytest.mark.parametrize(
    ("data", "code"),
    [
        pytest.param(b"", "snapshot_empty", id="empty"),
        pytest.param(INTACT[-32:], "snapshot_empty", id="only a hash"),
        pytest.param(INTACT[:-32], "snapshot_hash_missing", id="cut before the hash"),
        pytest.param(INTACT[:-1], "snapshot_truncated", id="cut within the hash"),
        pytest.param(INTACT[: 9 * MIB + 7], "snapshot_truncated", id="cut within a page"),
        pytest.param(INTACT[: 9 * MIB + 32], "snapshot_hash_mismatch", id="cut where the hash would be"),
        pytest.param(_flipped(3), "snapshot_hash_mismatch", id="first page"),
        pytest.param(_flipped(9 * MIB), "snapshot_hash_mismatch", id="middle"),
        pytest.param(_flipped(len(INTACT) - 1), "snapshot_hash_mismatch", id="in the hash"),
    ],
)
def test_a_damaged_stream_leaves_nothing_and_has_a_specific_code(data: bytes, code: str) -> None:
    bucket = MemoryBucket()
    with pytest.raises(DamagedError) as error:
        _transfer(blobs(data), bucket)
    assert error.value.code == code
    _assert_empty(bucket)


def test_a_wrong_hash_is_found_before_the_upload_is_completed() -> None:
    inner = MemoryBucket()
    bucket = FaultyBucket(inner, [Fault("complete", access_denied)])
    with pytest.raises(DamagedError) as error:
        _transfer(blobs(_flipped(5)), bucket)
    assert error.value.code == "snapshot_hash_mismatch"


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        (Fault("start_upload", access_denied), "storage_access_denied"),
        (Fault("part", clock_skew), "storage_clock_skew"),
        (Fault("part", reset, call=2), "storage_unavailable"),
        (Fault("part", slow_down, call=3), "storage_unavailable"),
        (Fault("complete", slow_down), "storage_unavailable"),
    ],
)
def test_a_store_that_fails_at_any_call_is_left_empty(fault: Fault, code: str) -> None:
    inner = MemoryBucket()
    with pytest.raises(HoldfastError) as error:
        _transfer(blobs(INTACT), FaultyBucket(inner, [fault]), part_bytes=5 * MIB)
    assert error.value.code == code
    _assert_empty(inner)


def test_a_failed_part_also_stops_reading_the_source() -> None:
    read = 0

    def counted() -> Iterator[bytes]:
        nonlocal read
        for number in range(1000):
            read += 1
            yield database(256, seed=number)

    with pytest.raises(PermanentError):
        _transfer(counted(), FaultyBucket(MemoryBucket(), [Fault("part", access_denied)]), part_bytes=5 * MIB)
    assert read < 100


def test_an_interrupt_leaves_nothing() -> None:
    bucket = MemoryBucket()
    with pytest.raises(KeyboardInterrupt):
        _transfer(broken_after(INTACT, 9 * MIB, KeyboardInterrupt()), bucket)
    _assert_empty(bucket)


def test_if_the_abort_fails_too_the_first_error_is_raised_with_a_note() -> None:
    inner = MemoryBucket()
    faults = [Fault("part", reset), Fault("abort", access_denied)]
    with pytest.raises(TransientError) as error:
        _transfer(blobs(INTACT), FaultyBucket(inner, faults))
    assert error.value.code == "storage_unavailable"
    assert "storage_access_denied" in "".join(error.value.__notes__)
    assert inner.objects == {}


def test_a_database_that_outgrows_its_parts_is_refused_and_leaves_nothing() -> None:
    bucket = MemoryBucket()
    with pytest.raises(PermanentError) as error:
        _transfer(blobs(INTACT), bucket, part_bytes=1000)
    assert error.value.code == "snapshot_outgrew_parts"
    _assert_empty(bucket)
