"""Group backups by the start of their ids, so that one LIST call returns the objects of a whole group."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from os.path import commonprefix
from typing import NamedTuple

from holdfast.models.backup import BackupEntry

# A LIST call returns 1,000 keys, and a backup has up to eight files.
MAX_BATCH_SIZE = 120


class Batch(NamedTuple):
    """All backups whose id starts with `prefix`, oldest first."""

    prefix: str
    entries: tuple[BackupEntry, ...]


def batches(entries: Sequence[BackupEntry]) -> Iterator[Batch]:
    """Yield the batches of one cluster's backups, oldest first."""
    ordered = sorted(entries, key=lambda entry: entry.backup_id)
    prefix = commonprefix([entry.backup_id for entry in ordered])  # noqa: RUF071 - ids are not paths
    if len(ordered) > MAX_BATCH_SIZE:
        for _, group in groupby(ordered, lambda entry: entry.backup_id[len(prefix)]):
            yield from batches([*group])
    elif ordered:
        yield Batch(prefix, tuple(ordered))
