"""Index the objects in backups: new backups when they are verified, and older backups on request.

Verification writes two files: `objects.index` lets `list`, `get` and `diff` fetch only the 4 MiB frames that they need,
and `objects.history` serves `find`. Both contain object names but no values.

Without an index, `find` skips the backup, and the other commands download the snapshot. `holdfast backup index ID`
rebuilds indexes; it needs `s3:GetObject` and `s3:PutObject` below the cluster's prefix.

The index is not signed, so these commands detect damage but not tampering. `holdfast backup verify` detects both.
"""

import logging
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from itertools import batched
from pathlib import Path
from tempfile import TemporaryFile

from holdfast.adapters.storage.sorted_file import SortedFile, open_sorted
from holdfast.catalogue.catalog import list_backups, load_manifest, stored_backup_ids
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.common.naming import OBJECT_INDEX, backup_key
from holdfast.errors import PermanentError, none_on
from holdfast.formats.snapshot.record import KeyValue
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.backup import Manifest
from holdfast.objects.history import MAX_LOOKBACK, History, newest_history, not_future_dated, write_history
from holdfast.objects.index import Entry, digest_of, index_line, open_index, scan, write_index, write_index_lines
from holdfast.objects.stored_backup import download_snapshot
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
# Each open index buffers a few megabytes.
_MAX_OPEN_INDEXES = 16
_KEYS_PER_DEADLINE_CHECK = 1000


class IndexDraft:
    """Collects the unsorted lines during the scan of a verification, which saves the index a scan of its own."""

    def __init__(self, work_dir: Path) -> None:
        self._file = TemporaryFile(dir=work_dir)  # noqa: SIM115 - `close` closes it
        self.is_complete = True

    def close(self) -> None:
        with suppress(OSError):  # on a full disk, the buffer cannot be flushed
            self._file.close()

    def add(self, leaf: bytes, position: int | None, live: list[KeyValue]) -> None:
        """An `OnLeaf` for `read_summary`. An error, such as a full disk, only makes the draft incomplete."""
        try:
            self._file.writelines(
                index_line(key, revision, end - start, digest_of(leaf[start:end]), position + start if position else 0)
                for key, revision, start, end in live
            )
        except Exception:  # noqa: BLE001 - indexing must not fail a verification; it then scans by itself
            self.is_complete = False

    def lines(self) -> Iterator[bytes]:
        self._file.seek(0)
        return iter(self._file)


def index_verified_backup(
    services: Services,
    manifest: Manifest,
    source: PageSource,
    work_dir: Path,
    deadline: datetime | None = None,
    draft: IndexDraft | None = None,
) -> None:
    """Index a backup that was just read back. Never raises: a backup without an index can still be restored."""
    cluster_id, backup = manifest.cluster_id, manifest.backup_id

    def until_deadline[T](items: Iterator[T]) -> Iterator[T]:
        for batch in batched(items, _KEYS_PER_DEADLINE_CHECK, strict=False):
            if deadline and services.clock() >= deadline:
                raise TimeoutError("the time limit was reached")
            yield from batch

    try:
        if not _has_intact_index(services, manifest):
            lines = draft.lines() if draft and draft.is_complete else map(Entry.to_line, scan(source))
            write_index_lines(services.writer, manifest, until_deadline(lines), work_dir)
        existing = not_future_dated(stored_backup_ids(services.reader, cluster_id), services.clock())
        base = _intact_history(services, cluster_id, existing)
        # Also add earlier backups that have an index but are missing from the history (history.py).
        pending = existing.difference(base.backups, base.summary.unindexed) if base else existing
        backups = existing & {backup, *sorted(pending)[-MAX_LOOKBACK:]}
        _extend_history(services, cluster_id, base, backups, existing, until_deadline)
    except Exception as error:  # noqa: BLE001 - even a bug here must not fail the backup
        _LOG.warning(
            "the objects of %s were not indexed (%s). Run: holdfast backup index %s", backup, error, cluster_id
        )


@dataclass
class IndexingResult:
    """The backups that became searchable, and the error code of each one that could not be indexed."""

    indexed: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)


def index_backups(
    services: Services, cluster_id: str, work_dir: Path, on_download: Callable[[Manifest], None] = lambda _: None
) -> IndexingResult:
    """Create the missing or damaged indexes of verified backups, newest first. Safe to interrupt and repeat."""
    result = IndexingResult()
    verified = [entry.backup_id for entry in list_backups(services.reader, cluster_id) if is_verified(entry.state)]
    for backup in verified:
        try:
            manifest, _ = load_manifest(services.reader, cluster_id, backup)
            if not _has_intact_index(services, manifest):
                on_download(manifest)
                with download_snapshot(services.reader, manifest.snapshot, work_dir) as source:
                    write_index(services.writer, manifest, scan(source), work_dir)
                result.indexed.append(backup)
        except PermanentError as error:
            result.failed[backup] = error.code
    if usable := set(verified) - result.failed.keys():
        existing = not_future_dated(stored_backup_ids(services.reader, cluster_id), services.clock())
        base = _intact_history(services, cluster_id, existing)
        added = _extend_history(services, cluster_id, base, usable & existing, existing)
        result.indexed = sorted({*result.indexed, *added})
    return result


def _extend_history(
    services: Services,
    cluster_id: str,
    base: History | None,
    backups: set[str],
    existing: Collection[str],
    guard: Callable[[Iterator[bytes]], Iterator[bytes]] = iter,
) -> list[str]:
    """Add the `backups` that have an intact index and are not in the history yet, and return their ids."""
    missing = sorted(backups.difference(base.backups if base else ()))
    added: list[str] = []
    for batch in batched(_indexes(services, cluster_id, missing), _MAX_OPEN_INDEXES, strict=False):
        newest = write_history(services.writer, cluster_id, base, dict(batch), existing, guard)
        for backup, index in batch:
            if backup != newest:  # it needs a file of its own once retention removes the newest
                write_history(services.writer, cluster_id, None, {backup: index}, (), guard)
        base = newest_history(services.reader, cluster_id, [each for each in existing if each <= newest])
        added += (backup for backup, _ in batch)
    return added


def _indexes(services: Services, cluster_id: str, backups: list[str]) -> Iterator[tuple[str, SortedFile]]:
    for backup in backups:
        key = backup_key(cluster_id, backup, OBJECT_INDEX)
        index = none_on("object_index_invalid", partial(open_sorted, services.reader, key))
        if index and _is_intact(index):
            yield backup, index


def _has_intact_index(services: Services, manifest: Manifest) -> bool:
    index = none_on("object_index_invalid", lambda: open_index(services.reader, manifest))
    return index is not None and _is_intact(index)


def _intact_history(services: Services, cluster_id: str, backups: Collection[str]) -> History | None:
    return newest_history(services.reader, cluster_id, backups, skip_damaged=True)


def _is_intact(file: SortedFile) -> bool:
    return none_on("object_index_invalid", lambda: deque(file.lines(), maxlen=0)) is not None
