"""Finding the newest of a cluster's own snapshots that can be adopted.

The cluster's bucket may also hold unrelated objects and truncated uploads. Most of these can be recognized by their
first bytes and their size.
"""

import io
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from itertools import takewhile

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.contents import DatabaseScanner
from holdfast.backup.object_file import ObjectFile
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, PermanentError
from holdfast.formats.node_output.own_snapshots import has_timestamp
from holdfast.formats.snapshot.foreign import foreign_file_error
from holdfast.formats.snapshot.start import START_BYTES
from holdfast.formats.snapshot.trailer import check_size
from holdfast.models.node import OwnSnapshot
from holdfast.models.plan import Finding, warn

# The maximum number of unusable objects to skip. Checking one takes a few ranged reads.
MAX_SKIPPED = 50
_ADOPT_ANYWAY_HINT = "To adopt it anyway: holdfast backup adopt CLUSTER SNAPSHOT"
# Errors that affect only one object.
_OBJECT_ERRORS = ("object_not_found", "object_archived")


@dataclass(frozen=True)
class UnusableSnapshot:
    """An object that was skipped, and the reason why."""

    snapshot: OwnSnapshot
    error: HoldfastError

    @property
    def finding(self) -> Finding:
        return warn(
            "own_snapshot_unusable", f"{self.snapshot.path} is not a usable snapshot: {self._reason}", self.error.hint
        )

    @property
    def is_own(self) -> bool:
        """Whether the name shows that the cluster wrote this object. If so, its damage must be reported."""
        return has_timestamp(self.snapshot.name)

    def as_error(self) -> PermanentError:
        return PermanentError(self.error.code, f"{self.snapshot.path}: {self._reason}", hint=self.error.hint)

    @property
    def _reason(self) -> str:
        return self.error.message


def leading_misnamed_files(snapshots: Sequence[OwnSnapshot]) -> list[UnusableSnapshot]:
    """Return the files that precede the first file named like a snapshot, or [] if no file is named that way.

    `snapshots` is sorted newest first. K3s and RKE2 put a timestamp in a snapshot's name, and RKE1 uses zip files. Only
    names are checked here; the node checks the content when it uploads the file.
    """
    skipped = list(takewhile(lambda each: not (has_timestamp(each.name) or each.path.endswith(".zip")), snapshots))
    if len(skipped) == len(snapshots):
        return []
    return [
        UnusableSnapshot(each, foreign_file_error("it is not named like a snapshot", _ADOPT_ANYWAY_HINT))
        for each in skipped
    ]


def leading_unusable_objects(reader: ObjectReader, snapshots: Sequence[OwnSnapshot]) -> Iterator[UnusableSnapshot]:
    """Yield the objects that precede the first usable snapshot. Storage errors are raised."""
    for snapshot in snapshots[:MAX_SKIPPED]:
        error = _problem(reader, snapshot)
        if error is None:
            return
        yield UnusableSnapshot(snapshot, error)


def _problem(reader: ObjectReader, snapshot: OwnSnapshot) -> HoldfastError | None:
    scanner, stored = DatabaseScanner(), ObjectFile(reader, snapshot.path, snapshot.size)
    try:
        with io.BufferedReader(stored, START_BYTES) as file, closing(scanner.databases(file)) as databases:
            database = next(databases, None)
            if database is None:
                return scanner.scan_error()
            if database is file:
                check_size(snapshot.size)
    except (DamagedError, InvalidInputError) as error:
        return error
    except PermanentError as error:
        if error.code not in _OBJECT_ERRORS:
            raise
        return error
    return None
