"""Write an etcd snapshot of any size directly to a file: filling a live etcd with gigabytes takes far longer."""

import hashlib
import struct
from collections.abc import Iterator
from itertools import batched, cycle, islice
from pathlib import Path
from typing import BinaryIO

from bench.values import objects
from builders import bolt_writer as bolt
from builders.stored_objects import live_objects
from holdfast.formats.kubernetes.etcd_key import parse_etcd_key

# Values repeat after tens of megabytes. This does not improve compression, because each 4 MiB frame is independent.
DISTINCT_VALUES = 10_000
# bbolt splits a leaf with more than four records once it outgrows a page.
PER_LEAF, PER_BRANCH = 4, 100
SAMPLE_NAMESPACE = "harbour"
_EMPTY_BUCKETS = (b"auth", b"authRoles", b"authUsers", b"members_removed")


class _FileWriter(bolt.BoltWriter):
    """A page writer that appends to a file instead of keeping the pages in memory."""

    def __init__(self, file: BinaryIO) -> None:
        super().__init__()
        self._file = file
        file.seek(2 * self.page_size)

    @property
    def next_id(self) -> int:
        return self._file.tell() // self.page_size

    def add(self, flags: int, count: int, body: bytes) -> int:
        page_id = super().add(flags, count, body)
        self._file.write(self.pages.pop())
        return page_id


def write_snapshot(
    path: Path, size: int, *, omit_every: int = 0, with_sample: bool = False, change_every: int = 0
) -> None:
    """Write a snapshot of about `size` bytes, in which every record is a live Kubernetes object.

    `omit_every` leaves out each nth object, so that the snapshot differs slightly from one without it. `with_sample`
    adds a real cluster's cluster-scoped objects at the start, and spreads its `SAMPLE_NAMESPACE` over the whole file.
    `change_every` gives each nth object the value of another of its kind.
    """
    with path.open("w+b") as file:
        writer = _FileWriter(file)
        buckets = bolt.etcd_buckets([])
        buckets.update({name: [] for name in _EMPTY_BUCKETS})
        roots = {name: writer.tree(items) for name, items in buckets.items() if name != b"key"}
        roots[b"key"] = _write_keys(
            writer, size, omit_every, _with_sample(writer, size) if with_sample else _generated(change_every)
        )
        entries = [(name, struct.pack("<QQ", root, 0)) for name, root in sorted(roots.items())]
        root = writer.add(bolt.LEAF, len(entries), bolt.leaf_body(entries, kind=1))
        metas = writer.metas(root, bolt.NO_FREELIST, txid=8)
        file.seek(0)
        file.write(metas)
        file.seek(0)
        file.write(hashlib.file_digest(file, "sha256").digest())


def _write_keys(writer: _FileWriter, size: int, omit_every: int, values: Iterator[tuple[bytes, bytes]]) -> int:
    """Write the tree of the key bucket and return the id of its root page."""
    records = enumerate((bolt.put(revision, *each) for revision, each in enumerate(values, start=2)), 1)
    level: list[tuple[bytes, int]] = []
    while writer.next_id * writer.page_size < size:
        leaf = [each for number, each in islice(records, PER_LEAF) if not omit_every or number % omit_every]
        level.append((leaf[0][0], writer.add(bolt.LEAF, len(leaf), bolt.leaf_body(leaf))))
    while len(level) > 1:
        level = [
            (children[0][0], writer.add(bolt.BRANCH, len(children), bolt.branch_body(list(children))))
            for children in batched(level, PER_BRANCH, strict=False)
        ]
    return level[0][1]


def _generated(change_every: int = 0) -> Iterator[tuple[bytes, bytes]]:
    previous: dict[bytes, bytes] = {}
    for number, (key, value) in enumerate(cycle(islice(objects(), DISTINCT_VALUES)), start=2):
        resource = key.split(b"/")[2]
        is_changed = change_every and number % change_every == 0
        yield b"%s-%d" % (key, number), previous.get(resource, value) if is_changed else value
        previous[resource] = value


def _with_sample(writer: _FileWriter, size: int) -> Iterator[tuple[bytes, bytes]]:
    sample = [(key.namespace, (each.key, each.value)) for each in live_objects() if (key := parse_etcd_key(each.key))]
    yield from (each for namespace, each in sample if not namespace)
    spread, generated = [each for namespace, each in sample if namespace == SAMPLE_NAMESPACE], _generated()
    for number, each in enumerate(spread):
        while writer.next_id * writer.page_size < size * number / len(spread):
            yield next(generated)
        yield each
    yield from generated
