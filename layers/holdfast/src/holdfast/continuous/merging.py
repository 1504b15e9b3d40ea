"""Build the snapshot of a recovery point from its base and the log."""

from typing import BinaryIO

from holdfast.continuous.log import Log
from holdfast.errors import PermanentError
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.merge import merged_pages
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import DatabasePages, write_pages


def merge_log(file: BinaryIO, base: PageSource, log: Log, revision: int) -> None:
    """Write the snapshot of `revision` to an empty file. Raises DamagedError `log_damaged` or `log_mismatch`."""
    write_pages(file, pages_at(base, log, revision))


def pages_at(base: PageSource, log: Log, revision: int) -> DatabasePages:
    """Return the database of `revision`. This, and reading its pages, raises the same errors as `merge_log`."""
    after = read_after(base, log)
    lease_ttls = {lease: ttl for header in log.headers(after, revision) for lease, ttl in header.leases.items()}
    return merged_pages(base, log.newest_first(after, revision), revision, lease_ttls)


def read_after(base: PageSource, log: Log) -> int:
    """Return the revision after which to read the log. The base's own revision shows whether it belongs to this log.

    A range can start right after a file that is lost or unsigned, so the merge does without that revision if it must.
    """
    revision = read_head(base).revision
    try:
        log.headers(revision - 1, revision)
    except PermanentError as error:
        if error.code not in ("log_damaged", "log_unsigned"):
            raise
        return revision
    return revision - 1


def has_key_change(log: Log, after: int, last: int) -> bool:
    """Return whether the API server began to write with another encryption key in (`after`, `last`]."""
    return any(after < revision <= last for header in log.headers(after, last) for revision in header.key_changes)
