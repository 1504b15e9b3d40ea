"""Build the snapshot of a recovery point from its base and the log."""

from typing import BinaryIO

from holdfast.engine.continuous.log import Log
from holdfast.etcd.format.head import read_head
from holdfast.etcd.format.merge import merge
from holdfast.etcd.format.source import PageSource


def merge_log(file: BinaryIO, base: PageSource, log: Log, revision: int) -> None:
    """Write the snapshot of `revision` to an empty file. Raises DamagedError `log_damaged` or `log_mismatch`."""
    after = read_after(base, log)
    lease_ttls = {lease: ttl for header in log.headers(after, revision) for lease, ttl in header.leases.items()}
    merge(file, base, log.newest_first(after, revision), revision=revision, lease_ttls=lease_ttls)


def read_after(base: PageSource, log: Log) -> int:
    """Return the revision after which to read the log. The base's own revision shows whether it belongs to this log."""
    revision = read_head(base).revision
    return revision - 1 if log.covers(revision - 1, revision) else revision
