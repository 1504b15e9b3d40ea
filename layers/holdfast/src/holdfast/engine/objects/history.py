"""The object history: one file that merges the indexes of all backups, so that a search reads only one block.

Each backup stores a history that covers that backup and the earlier ones. The history is built from the previous
history and the backup's own index. There is one line per key, sorted like an index. Events and Leases are omitted.

    NAME <tab> KEY UP TO THE NAME <tab> BACKUP=REVISION,SIZE,HASH BACKUP=...
"""

import heapq
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import groupby
from operator import itemgetter
from urllib.parse import unquote_to_bytes

from pydantic import ValidationError

from holdfast.engine.objects.sorted_file import SortedFile, open_sorted, write_sorted
from holdfast.models.objects import Deletion, HistorySummary
from holdfast.objects.etcd_key import is_volatile, parse_etcd_key
from holdfast.objects.kinds import kind_of
from holdfast.objects.timeline import Point, TimelineMerger
from holdfast.planning.naming import OBJECT_HISTORY, backup_key
from holdfast.storage.base import ObjectReader, ObjectWriter

# How many of the newest backups to search for a stored history.
MAX_LOOKBACK = 50
_MAX_DELETIONS, _MAX_EXAMPLES = 5, 3
# Resources that controllers delete routinely, so their deletions are not reported.
_SHORT_LIVED_RESOURCES = frozenset(
    (
        "builds",
        "certificatesigningrequests",
        "controllerrevisions",
        "endpoints",
        "endpointslices",
        "ipaddresses",
        "jobs",
        "oauthaccesstokens",
        "oauthauthorizetokens",
        "pods",
        "replicasets",
        "volumeattachments",
    )
)


class History:
    """A stored history. Reading a damaged part raises PermanentError `object_index_invalid`."""

    def __init__(self, file: SortedFile) -> None:
        self.file = file
        try:
            self.summary = HistorySummary.model_validate(file.metadata)
        except ValidationError as error:
            raise file.invalid("its list of backups is malformed") from error

    def timelines(self, prefix: bytes, containing: bytes) -> Iterator[tuple[bytes, list[Point]]]:
        """Yield the etcd key and the (backup, version) points of each matching line."""
        for line in self.file.lines(prefix, containing):
            head, _, points = line.rpartition(b"\t")
            yield _etcd_key(head), _parse_points(points)


def newest_history(reader: ObjectReader, cluster_id: str, backups: Iterable[str]) -> History | None:
    for backup in heapq.nlargest(MAX_LOOKBACK, backups):
        if file := open_sorted(reader, backup_key(cluster_id, backup, OBJECT_HISTORY)):
            return History(file)
    return None


def write_history(
    writer: ObjectWriter,
    cluster_id: str,
    base: History | None,
    indexes: Mapping[str, SortedFile],
    existing: Collection[str],
    guard: Callable[[Iterator[bytes]], Iterator[bytes]] = iter,
) -> str:
    """Store a new history that merges `base` with `indexes` and drops the backups that no longer exist.

    Returns the id of the backup under which the history is stored. The lines pass through `guard`, which may raise an
    error to cancel the write.
    """
    kept = [each for each in (base.summary.backups if base else ()) if each in existing and each not in indexes]
    covered = sorted((*kept, *indexes))
    timelines = TimelineMerger([each.encode() for each in kept], sorted(each.encode() for each in indexes))
    sources = [_index_rows(index, backup.encode()) for backup, index in indexes.items()]
    if base:
        sources.append(_history_rows(base.file))
    deletions = _Deletions()

    def lines() -> Iterator[bytes]:
        for head, rows in groupby(heapq.merge(*sources), itemgetter(0)):
            versions = {backup: version for _, backup, version in rows}
            if points := timelines.merge(_parse_points(versions.pop(b"", b"")), versions):
                deletions.add(head, points[-1])
                yield b"%s\t%s\n" % (head, b" ".join(map(b"=".join, points)))

    def summary() -> object:
        return HistorySummary(backups=tuple(covered), deletions=deletions.latest(covered)).model_dump(mode="json")

    write_sorted(writer, backup_key(cluster_id, covered[-1], OBJECT_HISTORY), guard(lines()), summary)
    return covered[-1]


def _index_rows(index: SortedFile, backup: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    for line in index.lines():
        head, version, _ = line.rsplit(b"\t", 2)
        if not is_volatile(head.partition(b"\t")[2]):
            yield head, backup, version


def _history_rows(file: SortedFile) -> Iterator[tuple[bytes, bytes, bytes]]:
    for line in file.lines():
        head, _, points = line.rpartition(b"\t")
        yield head, b"", points


def _parse_points(text: bytes) -> list[Point]:
    return [point.partition(b"=")[::2] for point in text.split()]


def _etcd_key(head: bytes) -> bytes:
    name, _, folder = head.partition(b"\t")
    return unquote_to_bytes(folder + name)


class _Deletions:
    """Counts deleted objects, grouped by namespace and by the first backup that lacks them."""

    def __init__(self) -> None:
        self._counts: Counter[tuple[str, str]] = Counter()
        self._examples: defaultdict[tuple[str, str], list[str]] = defaultdict(list)

    def add(self, head: bytes, last: Point) -> None:
        backup, version = last
        parsed_key = None if version else parse_etcd_key(_etcd_key(head))
        if parsed_key is None or parsed_key.resource in _SHORT_LIVED_RESOURCES:
            return
        is_namespace = parsed_key.resource == "namespaces"
        group = (backup.decode(), parsed_key.name if is_namespace else parsed_key.namespace)
        self._counts[group] += 1
        examples = self._examples[group]
        examples.insert(0 if is_namespace else len(examples), f"{kind_of(parsed_key.resource)}/{parsed_key.name}")
        del examples[_MAX_EXAMPLES:]

    def latest(self, backups: list[str]) -> tuple[Deletion, ...]:
        groups = heapq.nlargest(_MAX_DELETIONS, self._counts, key=lambda group: (group[0], self._counts[group]))
        return tuple(
            Deletion(
                namespace=namespace,
                last_backup=backups[bisect_left(backups, backup) - 1],
                missing_from=backup,
                objects=self._counts[backup, namespace],
                examples=tuple(self._examples[backup, namespace]),
            )
            for backup, namespace in groups
        )
