"""A database that is compressed while it is built is stored as the same snapshot as one that is written to a file."""

import io
import random
import subprocess
from datetime import UTC, datetime

import pytest

from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.backup.frames import FRAME_BYTES
from holdfast.backup.packed_database import PackedDatabase
from holdfast.backup.readback import read_back
from holdfast.backup.rules.parts import MIB
from holdfast.backup.stored_head import read_stored_head
from holdfast.backup.transfer import transfer_packed
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.events import put_event
from holdfast.formats.snapshot.writer import DatabasePages, Record, write_snapshot
from holdfast.models.backup import SnapshotObject

KEY = "c/20261120T154300Z-p-1a2b3c/snapshot.db.zst"
REVISION = 5000


def records(count: int) -> list[Record]:
    value = random.Random(1).randbytes(3000)
    return [put_event(b"/key-%d" % number, value, REVISION - number).record for number in range(count)]


def store(packed: PackedDatabase, bucket: MemoryBucket) -> SnapshotObject:
    now = datetime(2026, 11, 20, tzinfo=UTC)
    return transfer_packed(packed, bucket, KEY, part_bytes=8 * MIB, clock=lambda: now, progress=lambda _: None)


@pytest.mark.parametrize("count", [1, 2 * FRAME_BYTES // 3000])
def test_zstd_unpacks_it_to_the_written_snapshot(count: int) -> None:
    bucket, written, read = MemoryBucket(), io.BytesIO(), io.BytesIO()
    write_snapshot(written, records(count), revision=REVISION)

    stored = store(PackedDatabase(DatabasePages(records(count), revision=REVISION), io.BytesIO()), bucket)

    unpacked = subprocess.run(["zstd", "-d"], input=bucket.read(KEY), capture_output=True, check=True).stdout
    read_back(bucket, stored, read)
    assert unpacked == read.getvalue() == written.getvalue()
    assert read_stored_head(bucket, stored).revision == REVISION


def test_frame_that_changes_on_the_disk_is_not_stored() -> None:
    bucket, file = MemoryBucket(), io.BytesIO()
    packed = PackedDatabase(DatabasePages(records(2 * FRAME_BYTES // 3000), revision=REVISION), file)
    file.getbuffer()[-1000] ^= 1
    with pytest.raises(DamagedError, match="snapshot_compression_invalid"):
        store(packed, bucket)
    assert (bucket.objects, bucket.unfinished) == ({}, [])
