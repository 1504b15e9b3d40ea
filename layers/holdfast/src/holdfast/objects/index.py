"""The object index of a backup: the position of each live key's value, but not the value itself.

One line per key, sorted by name, so that a lookup across all namespaces and kinds reads only one block:

    NAME <tab> KEY UP TO THE NAME <tab> REVISION,SIZE,HASH <tab> OFFSET
"""

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import compress
from pathlib import Path
from typing import NamedTuple, Self
from urllib.parse import unquote_to_bytes

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.adapters.storage.sorted_file import SortedFile, open_sorted, sort_lines, write_sorted
from holdfast.common.naming import OBJECT_INDEX, backup_key
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE, KeyNormalizer
from holdfast.formats.kubernetes.listed import stable_part
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.backup import Manifest

_UNSAFE = re.compile(rb"[\x00-\x1f%]")
_CACHED_FOLDERS = 50_000


class Entry(NamedTuple):
    """A live key. `offset` is its value's position in the database, or 0 if bbolt stored the bucket inline."""

    key: bytes
    revision: int
    size: int
    digest: str
    offset: int

    def to_line(self) -> bytes:
        return index_line(*self)

    @classmethod
    def from_line(cls, line: bytes) -> Self:
        """Parse a line of an index. Raises ValueError."""
        name, folder, version, offset = line.split(b"\t")
        revision, size, digest = version.split(b",")
        return cls(unquote_to_bytes(folder + name), int(revision), int(size), digest.decode(), int(offset))


def index_line(key: bytes, revision: int, size: int, digest: str, offset: int) -> bytes:
    return b"%s%d,%d,%s\t%d\n" % (sort_key(key), revision, size, digest.encode(), offset)


def escape(text: bytes) -> bytes:
    return _UNSAFE.sub(lambda match: b"%%%02x" % match[0][0], text)


def sort_key(key: bytes) -> bytes:
    """Return the prefix of the key's line in the index."""
    folder, slash, name = escape(key).rpartition(b"/")
    return b"%s\t%s%s\t" % (name, folder, slash)


def digest_of(value: bytes) -> str:
    return hashlib.sha256(stable_part(value)).hexdigest()[:12]


def scan(source: PageSource) -> Iterator[Entry]:
    """Yield the entries of a database, unsorted."""
    for each in live_keys(source):
        yield Entry(each.key, each.revision, len(each.value), digest_of(each.value), each.offset or 0)


def write_index(writer: ObjectWriter, manifest: Manifest, entries: Iterable[Entry], work_dir: Path | None) -> None:
    write_index_lines(writer, manifest, map(Entry.to_line, entries), work_dir)


def write_index_lines(writer: ObjectWriter, manifest: Manifest, lines: Iterable[bytes], work_dir: Path | None) -> None:
    key = backup_key(manifest.cluster_id, manifest.backup_id, OBJECT_INDEX)
    write_sorted(writer, key, sort_lines(lines, work_dir), lambda: manifest.snapshot.sha256)


def open_index(reader: ObjectReader, manifest: Manifest) -> SortedFile | None:
    """Open a backup's index, if it has one. Raises PermanentError `object_index_invalid`."""
    index = open_sorted(reader, backup_key(manifest.cluster_id, manifest.backup_id, OBJECT_INDEX))
    if index and index.metadata != manifest.snapshot.sha256:
        raise index.invalid("it belongs to another snapshot")
    return index


def key_normalizer(*indexes: SortedFile) -> KeyNormalizer:
    """Return a normalizer for the keys of these indexes. It reads about one block of each."""
    return KeyNormalizer(lambda: (each.key for index in indexes for each in read_entries(index, SYSTEM_NAMESPACE)))


def read_entries(
    index: SortedFile,
    name: str | None = None,
    folder: str | Sequence[str] | None = None,
    is_wanted: Callable[[bytes], bool] = lambda _: True,
) -> Iterator[Entry]:
    """Yield the entries, optionally filtered by `name` and `folder`.

    `folder` is the key segment that precedes the name, such as a namespace, or several of them. `is_wanted` filters by
    the whole key up to the name.
    """
    prefix = escape(name.encode(errors="replace")) + b"\t" if name else b""
    folders = [folder] if isinstance(folder, str) else folder or []
    containing = [b"/%s/\t" % escape(each.encode(errors="replace")) for each in folders if each]
    is_wanted_head = lru_cache(_CACHED_FOLDERS)(lambda head: is_wanted(unquote_to_bytes(head)))
    try:
        for lines in index.batches(prefix, containing):
            heads = [line.split(b"\t", 2)[1] for line in lines]
            yield from map(Entry.from_line, compress(lines, map(is_wanted_head, heads)))
    except (ValueError, IndexError) as error:
        raise index.invalid("a line is malformed") from error
