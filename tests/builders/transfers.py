"""Transfers one valid snapshot to a store. Shared by the tests of faulty and validating stores."""

from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Any

from builders.snapshot_stream import blobs, database, snapshot
from holdfast.adapters.storage.base import ObjectWriter
from holdfast.backup.rules.parts import MIB
from holdfast.backup.transfer import transfer_snapshot
from holdfast.models.backup import SnapshotObject

KEY = "c/20261120T154300Z-r-1a2b3c/snapshot.db.zst"
NOW = datetime(2026, 11, 20, tzinfo=UTC)
# 14 MiB of random data: three parts of at most 5 MiB.
VALID_SNAPSHOT = snapshot(database(3584))


def transfer(writer: ObjectWriter, source: Iterable[bytes] | None = None) -> SnapshotObject:
    """Store `source` (default: VALID_SNAPSHOT) under KEY."""
    return transfer_snapshot(
        source or blobs(VALID_SNAPSHOT), writer, KEY, part_bytes=5 * MIB, clock=lambda: NOW, progress=lambda _: None
    )


def before_part(number: int, writer: ObjectWriter, action: Callable[[], object]) -> ObjectWriter:
    """Wrap a writer so that `action` is called just before part `number` of an upload is sent."""
    return _HookedWriter(writer, number, action)


class _HookedWriter:
    """Wraps both the writer and the upload that it starts, and delegates everything except `part`."""

    def __init__(self, inner: Any, number: int, do: Callable[[], object]) -> None:
        self._inner, self._number, self._do = inner, number, do

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def start_upload(self, key: str) -> "_HookedWriter":
        return _HookedWriter(self._inner.start_upload(key), self._number, self._do)

    def part(self, number: int, data: bytes | bytearray) -> None:
        if number == self._number:
            self._do()
        self._inner.part(number, data)
