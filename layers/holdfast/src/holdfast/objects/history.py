"""The object history: a few files that merge the indexes of all backups, so that a search reads one block of each.

Each backup stores a file that covers that backup and a run of earlier ones. A search opens the newest backup's file,
then the file of the newest backup that is not covered yet, and so on. No file refers to another, so retention may
remove any of them. A new file absorbs its predecessors as a counter carries digits, which keeps the chain short and
most files small.

There is one line per key, sorted like an index. Events and Leases are omitted, and so is the hash of a credential.

    NAME <tab> KEY UP TO THE NAME <tab> BACKUP=REVISION,SIZE,HASH BACKUP=...
"""

import heapq
import re
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from functools import lru_cache
from itertools import chain, groupby
from operator import itemgetter
from urllib.parse import unquote_to_bytes

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.adapters.storage.sorted_file import SortedFile, open_sorted, write_sorted
from holdfast.common.naming import OBJECT_HISTORY, backup_key
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.etcd_key import KeyNormalizer, is_volatile, parse_etcd_key
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.listed import GAP_PREFIX, covering_gaps, gap_of
from holdfast.formats.kubernetes.timeline import Point, TimelineJoiner, TimelineMerger, spans
from holdfast.models.objects import Deletion, HistorySummary
from holdfast.objects.index import key_normalizer, sort_key

# After this many backups without a history, a search tries no older ones.
MAX_LOOKBACK = 50
# A file absorbs the next one when it reaches 11, 121 or 1,331 backups. The base is a prime so that the large files do
# not always fall on backups that a daily or weekly retention rule removes.
_BASE = 11
# More people may read the history than the objects, and a hash would let them check a guess. Any group matches, because
# it may be the end of an --etcd-prefix.
_CREDENTIALS = re.compile(r"(secrets|routes|builds|buildconfigs|template(s|instances))(\..+)?|oauth\w+|.+\.cattle\.io")
_HASH = re.compile(rb",[0-9a-f]{12}(?= |$)")
_CACHED_FOLDERS = 50_000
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

# A line's name and folder, the number of the file that it comes from, and its version or points.
type _Row = tuple[bytes, int, bytes]


class History:
    """A chain of history files, newest first. Reading a damaged part raises PermanentError `object_index_invalid`.

    `file` and `summary` are the newest file's. `backups` are those that any of the files covers.
    """

    def __init__(self, file: SortedFile) -> None:
        self.file, self.summary = file, _summary(file)
        self.files = [file]
        self.backups = set(self.summary.backups)
        # The backups for which each file answers: those that no newer file covers.
        self.backups_by_file = [self.summary.backups]

    def append(self, file: SortedFile) -> None:
        backups = tuple(each for each in _summary(file).backups if each not in self.backups)
        self.files.append(file)
        self.backups.update(backups)
        self.backups_by_file.append(backups)

    def timelines(
        self, prefix: bytes, containing: bytes, after: bytes = b"", is_wanted: Callable[[bytes], bool] = lambda _: True
    ) -> Iterator[tuple[bytes, list[Point]]]:
        """Yield each matching etcd key that follows the key `after`, with its (backup, version) points."""
        start = sort_key(after) if after else b""
        joiner = _joiner(self.backups_by_file)
        sources = (
            _history_rows(file.lines(prefix, containing, start), number) for number, file in enumerate(self.files)
        )
        for head, rows in groupby(heapq.merge(*sources), itemgetter(0)):
            if head + b"\t" > start and containing in head + b"\t" and is_wanted(key := _etcd_key(head)):
                yield key, joiner.join({number: _timeline(head, text) for _, number, text in rows})

    def etcd_keys(self) -> Iterator[bytes]:
        """Yield the etcd keys, some of them more than once."""
        return (_etcd_key(line.rpartition(b"\t")[0]) for file in self.files for line in file.lines())


class Gaps:
    """Which of the sorted `backups` could not list which resources, according to the timelines of their markers.

    An object's absence from one of the `inconclusive` backups proves nothing, whatever its resource.
    """

    def __init__(self, backups: Sequence[bytes], inconclusive: Iterable[bytes] = ()) -> None:
        self._backups, self._inconclusive = backups, set(inconclusive)
        self.by_resource: dict[str, set[bytes]] = {}

    def add(self, key: bytes, points: Sequence[Point]) -> None:
        if backups := self.backups_with(points):
            self.by_resource[str(gap_of(key))] = backups

    def backups_with(self, points: Sequence[Point]) -> set[bytes]:
        """Return the backups that have a key, given its timeline."""
        return {backup for start, end, _ in spans(points, self._backups) for backup in self._backups[start:end]}

    def conclusive_backups(self, resource: str, points: Sequence[Point]) -> Sequence[bytes]:
        """Return the backups that show whether an object existed: those that have it, or listed its resource."""
        unlisted = self._inconclusive.union(*(self.by_resource.get(each, ()) for each in covering_gaps(resource)))
        unknown = unlisted and unlisted - self.backups_with(points)
        return [each for each in self._backups if each not in unknown] if unknown else self._backups


def newest_history(
    reader: ObjectReader, cluster_id: str, backups: Iterable[str], *, skip_damaged: bool = False
) -> History | None:
    """Open the files that cover `backups`. With `skip_damaged`, each is read in full, and ignored if it is damaged."""
    history, misses = None, 0
    for backup in sorted(backups, reverse=True):
        if history and (backup in history.backups or backup in history.summary.unindexed):
            continue
        try:
            file = open_sorted(reader, backup_key(cluster_id, backup, OBJECT_HISTORY))
            if file and skip_damaged:
                file.check()
            if file and history:
                history.append(file)
            elif file:
                history = History(file)
        except PermanentError as error:
            if not (skip_damaged and error.code == "object_index_invalid"):
                raise
            continue
        misses += file is None
        if misses == MAX_LOOKBACK:
            break
    return history


def not_future_dated(backups: Collection[str], now: datetime) -> set[str]:
    """Return the backups whose ids tell their true order. If all are dated in the future, `now` is what is wrong."""
    latest = f"{(now + CLOCK_SKEW).astimezone(UTC):%Y%m%dT%H%M%SZ}~"
    return {each for each in backups if each <= latest} or set(backups)


def write_history(
    writer: ObjectWriter,
    cluster_id: str,
    base: History | None,
    indexes: Mapping[str, SortedFile],
    existing: Collection[str],
    guard: Callable[[Iterator[bytes]], Iterator[bytes]] = iter,
) -> str:
    """Store a file that merges `indexes` with the newest files of `base`, without the backups that no longer exist.

    Returns the id of the backup under which the file is stored. The lines pass through `guard`, which may raise an
    error to cancel the write.
    """
    files = base.files if base else []
    kept = [
        [each for each in backups if each in existing and each not in indexes]
        for backups in (base.backups_by_file if base else ())
    ]
    absorbed = _files_to_absorb(files, kept, indexes)
    covered = sorted(chain(indexes, *kept[:absorbed]))
    searchable = sorted(chain(indexes, *kept))
    to_store, to_search = _Merger(kept[:absorbed], indexes), _Merger(kept, indexes)
    sources: list[Iterator[_Row]] = [_history_rows(file.lines(), number) for number, file in enumerate(files)]
    normalize = key_normalizer(*indexes.values())
    sources += (_index_rows(index, number, normalize) for number, index in enumerate(indexes.values(), len(files)))
    added = dict(enumerate((backup.encode() for backup in indexes), len(files)))
    gaps = Gaps([each.encode() for each in searchable])
    deletions = _Deletions(normalize, gaps)

    def lines() -> Iterator[bytes]:
        newest = searchable[-1].encode()
        for head, rows in groupby(heapq.merge(*sources), itemgetter(0)):
            texts = {number: text for _, number, text in rows}
            versions = {added[number]: texts.pop(number) for number in texts.keys() & added.keys()}
            if head.startswith(GAP_PREFIX):
                gaps.add(_etcd_key(head), to_search.merge(head, texts, versions))
            elif (
                newest not in versions
                and deletions.reports(head)
                and (points := to_search.merge(head, texts, versions))
            ):
                deletions.add(head, points)
            if points := to_store.merge(head, texts, versions):
                yield b"%s\t%s\n" % (head, b" ".join(map(b"=".join, points)))

    def summary() -> object:
        unindexed = tuple(sorted(set(existing).difference(searchable)))
        summary = HistorySummary(
            backups=tuple(covered), deletions=deletions.latest(), unindexed=unindexed, has_gaps=bool(gaps.by_resource)
        )
        return summary.model_dump(mode="json")

    write_sorted(writer, backup_key(cluster_id, covered[-1], OBJECT_HISTORY), guard(lines()), summary)
    return covered[-1]


def _files_to_absorb(
    files: Sequence[SortedFile], kept: Sequence[Sequence[str]], indexes: Mapping[str, SortedFile]
) -> int:
    """Return how many of the newest files a new file takes over."""
    # A file is stored under its newest backup, and a search starts there.
    absorbed = 1 if files and max(kept[0], default="") > max(indexes) else 0
    count, index_size = len(indexes), max(each.size for each in indexes.values())
    for number, (file, backups) in enumerate(zip(files, kept, strict=True), 1):
        # Every file lists all objects, so if few of them change, a merged file is hardly larger than a new one.
        is_small = number == absorbed + 1 and file.size <= 2 * index_size
        if is_small or _digits(len(backups)) <= _digits(count):
            absorbed = number
        count += len(backups)
    return absorbed


def _digits(count: int) -> int:
    return 1 + _digits(count // _BASE) if count else 0


class _Merger:
    """Merges a key's lines from history files, which answer for the `kept` backups, with its `added` versions."""

    def __init__(self, kept: Sequence[Sequence[str]], added: Iterable[str]) -> None:
        self._files = len(kept)
        self._joiner = _joiner(kept)
        self._merger = TimelineMerger(sorted(map(str.encode, chain(*kept))), sorted(map(str.encode, added)))

    def merge(self, head: bytes, texts: Mapping[int, bytes], versions: Mapping[bytes, bytes]) -> list[Point]:
        timelines = {number: _timeline(head, text) for number, text in texts.items() if number < self._files}
        points = timelines.get(0, []) if self._files == 1 else self._joiner.join(timelines)
        return self._merger.merge(points, versions)


def _summary(file: SortedFile) -> HistorySummary:
    try:
        return HistorySummary.model_validate(file.metadata)
    except ValidationError as error:
        raise file.invalid("its list of backups is malformed") from error


def _joiner(backups_by_file: Sequence[Sequence[str]]) -> TimelineJoiner:
    return TimelineJoiner([map(str.encode, backups) for backups in backups_by_file])


def _index_rows(index: SortedFile, number: int, normalize: KeyNormalizer) -> Iterator[_Row]:
    is_recorded = lru_cache(_CACHED_FOLDERS)(lambda folder: not is_volatile(normalize(folder)))
    for line in index.lines():
        head, version, _ = line.rsplit(b"\t", 2)
        if is_recorded(head.partition(b"\t")[2]):
            yield head, number, _without_secret_hash(head, version)


def _history_rows(lines: Iterable[bytes], number: int) -> Iterator[_Row]:
    for line in lines:
        head, _, points = line.rpartition(b"\t")
        yield head, number, points


def _timeline(head: bytes, text: bytes) -> list[Point]:
    return _parse_points(_without_secret_hash(head, text))  # the files of earlier releases have every hash


def _without_secret_hash(head: bytes, text: bytes) -> bytes:
    return _HASH.sub(b",", text) if _holds_credentials(head.partition(b"\t")[2]) else text


@lru_cache(_CACHED_FOLDERS)
def _holds_credentials(folder: bytes) -> bool:
    return _CREDENTIALS.fullmatch(_resource(folder)) is not None


@lru_cache(_CACHED_FOLDERS)
def _resource(folder: bytes) -> str:
    parsed = parse_etcd_key(unquote_to_bytes(folder))
    return parsed.resource if parsed else ""


def _parse_points(text: bytes) -> list[Point]:
    return [point.partition(b"=")[::2] for point in text.split()]


def _etcd_key(head: bytes) -> bytes:
    name, _, folder = head.partition(b"\t")
    return unquote_to_bytes(folder + name)


class _Deletions:
    """Counts deleted objects, grouped by the first backup that lacks them, their namespace and their last backup."""

    def __init__(self, normalize: KeyNormalizer, gaps: Gaps) -> None:
        self._normalize, self._gaps = normalize, gaps
        self._counts: Counter[tuple[str, str, str]] = Counter()
        self._examples: defaultdict[tuple[str, str, str], list[str]] = defaultdict(list)

    def reports(self, head: bytes) -> bool:
        folder = self._normalize(head.partition(b"\t")[2])
        return _resource(folder) not in _SHORT_LIVED_RESOURCES and not is_volatile(folder)

    def add(self, head: bytes, points: Sequence[Point]) -> None:
        backup, version = points[-1]
        parsed_key = None if version else parse_etcd_key(self._normalize(_etcd_key(head)))
        if parsed_key is None:
            return
        backups = self._gaps.conclusive_backups(parsed_key.resource, points)
        if (index := bisect_left(backups, backup)) == len(backups):
            return
        is_namespace = parsed_key.resource == "namespaces"
        namespace = parsed_key.name if is_namespace else parsed_key.namespace
        group = (backups[index].decode(), namespace, backups[index - 1].decode())
        self._counts[group] += 1
        examples = self._examples[group]
        examples.insert(0 if is_namespace else len(examples), f"{kind_of(parsed_key.resource)}/{parsed_key.name}")
        del examples[_MAX_EXAMPLES:]

    def latest(self) -> tuple[Deletion, ...]:
        groups = heapq.nlargest(_MAX_DELETIONS, self._counts, key=lambda group: (group[0], self._counts[group]))
        return tuple(
            Deletion(
                namespace=namespace,
                last_backup=last,
                missing_from=backup,
                objects=self._counts[backup, namespace, last],
                examples=tuple(self._examples[backup, namespace, last]),
            )
            for backup, namespace, last in groups
        )
