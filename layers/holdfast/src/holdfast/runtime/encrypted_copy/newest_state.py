"""Which files of a copy a restore needs, so that a recovery fetches them first."""

from bisect import bisect_left
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from itertools import islice, takewhile

from holdfast.adapters.storage.base import ObjectInfo
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.rules import folder_copy as rules
from holdfast.catalogue.rules.assessment import choose_latest, newest_with_fallbacks
from holdfast.common.naming import parse_backup_id
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.base import is_merged
from holdfast.runtime.encrypted_copy.fetching import OpenCopy

_SIDE = "snapshots/"


def files_that_can_wait(copy: OpenCopy, count: int, now: datetime) -> Callable[[str], bool]:
    """Return a test for the files that are needed by neither the newest `count` backups nor their fallbacks."""
    reader, belonging = _Snapshots(copy), set(filter(None, map(rules.backup_of, copy.files)))
    bundled = {rules.backup_of(name) for name in copy.files if name.startswith("secrets/")}
    older, since = {}, {}
    for cluster_id, backups in rules.backups_in(copy.files).items():
        try:
            ranked = read_assessments(reader, cluster_id, now, drills=False)
        except HoldfastError:  # a file is damaged, so everything of this cluster comes first
            continue
        with_bundles = {backup for backup in backups if (cluster_id, backup) in bundled}
        kept = newest_with_fallbacks(ranked, count, with_bundles=with_bundles)
        if latest := choose_latest(ranked).chosen:
            start = min(latest.backup_id, *(assessment.backup_id for assessment in ranked[:count]))
            # Whatever is newer may belong to an interrupted restore, as may a merged backup.
            ids = {backup for cluster, backup in belonging if cluster == cluster_id and backup < start}
            newest_merged = max(filter(is_merged, ids), default="")
            older[cluster_id], since[cluster_id] = ids - kept - {newest_merged}, parse_backup_id(start)[0]
    return lambda name: rules.can_wait(name, older=older, since=since)


class _Snapshots:
    """The snapshots bucket in a copy, as an ObjectReader. Only `read` makes a request."""

    def __init__(self, copy: OpenCopy) -> None:
        self._copy = copy
        self._keys = sorted(name.removeprefix(_SIDE) for name in copy.files if name.startswith(_SIDE))

    def head(self, key: str) -> ObjectInfo:
        file = self._copy.files.get(_SIDE + key)
        if file is None:
            raise PermanentError("object_not_found", f"{key} is not in the copy")
        return ObjectInfo(key=key, size=file.size, modified=datetime.fromtimestamp(file.modified_ns / 1e9, UTC))

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        return self._copy.read(_SIDE + self.head(key).key)[start:end]

    def folders(self, prefix: str) -> Iterator[str]:
        ends = ((key, key.find("/", len(prefix))) for key in self._below(prefix))
        return iter(dict.fromkeys(key[: end + 1] for key, end in ends if end >= 0))

    def _below(self, prefix: str) -> Iterator[str]:
        return takewhile(lambda key: key.startswith(prefix), islice(self._keys, bisect_left(self._keys, prefix), None))

    def list(self, prefix: str) -> Iterator[ObjectInfo]:  # last, because it hides the built-in from annotations
        return map(self.head, self._below(prefix))
