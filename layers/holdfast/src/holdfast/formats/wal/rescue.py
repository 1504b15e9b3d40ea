"""Build the most complete state from the surviving leaves and the log, when no exact one can be proved.

Memory holds the keys that the log touches, and about 50 bytes for each other key.

The lines of the report:

- not found: No page has these revisions. An object that one of them last changed is missing, outdated or revived, and
  its name is unknown.
- may be missing: The object was left out, because only a replaced or torn version survives.
- may be revived: No tree leads to its page, so it may have been deleted or changed before the log begins.
- may be outdated: The log has a transaction on it whose outcome cannot be inferred. Kubernetes sends none of those.
- may be damaged: Its value has 4 kB of zeros, or its copies differ.
- from the log: Its value is in the log, but the write's success and revision were inferred.

With etcd's own authentication, only etcd can tell which writes it denied. A rescue then names the keys that it wrote or
deleted from the log, and repeats no unconditional deletion. If neither the base nor the log shows that authentication
was enabled, all writes count as permitted.
"""

import heapq
from array import array
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import delete_event, lease_of, put_event, revision_key
from holdfast.formats.snapshot.head import check_small_buckets
from holdfast.formats.snapshot.leaf_scan import Copy, FoundRecord, OnProgress, Scan
from holdfast.formats.snapshot.meta import commits
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, read_key_value
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import DatabasePages, Record
from holdfast.formats.wal.audit import BLANK_PAGE
from holdfast.formats.wal.inference import KeyState, infer_steps
from holdfast.formats.wal.report_text import object_name
from holdfast.formats.wal.requests import Message, UnknownRequestError
from holdfast.formats.wal.store import has_authentication
from holdfast.formats.wal.writes import Write, Writes, digest_of
from holdfast.models.salvage import KeyDoubt, KeyDoubtKind

_MAX_NAMED = 1000
_POSITION_BYTES = TOMBSTONE_KEY_BYTES - 1
# Rebuilt records get sub revisions from here on, so that they cannot collide with surviving ones.
_FIRST_SUB = 1 << 32


class Rescue:
    """`holes` are the revisions from before the log that no leaf spans.

    The log also has the requests that etcd's own authentication denied. If any `may_be_denied`, an unconditional
    deletion counts only through its surviving tombstones.
    """

    def __init__(self, scan: Scan, writes: Writes, on_progress: OnProgress, *, may_be_denied: bool = False) -> None:
        if may_be_denied:
            writes = writes.with_doubted_deletions()
        self._writes = writes
        self._revoked = {lease for _, lease in writes.revocations if lease}
        self._doubts: dict[KeyDoubtKind, tuple[int, list[str]]] = {}
        # Where the records of the keys are that the log does not touch, newest first.
        self._files: list[PageSource] = []
        self._offsets, self._sizes = array("Q"), array("Q")
        self._states: dict[bytes, KeyState] = {}
        self._survivors: dict[bytes, tuple[bytes, PageSource, int, int]] = {}
        self._rebuilt: dict[bytes, Write] = {}
        self._pins: dict[int, int] = {}
        self.holes = list(scan.holes())
        tombstones: dict[int, set[bytes]] = {}
        is_new = SeenKeys().add
        for record in scan.records(partial(on_progress, "collecting the records")):
            copy = max(record.copies, key=self._trust) if len(record.copies) > 1 else record.copies[0]
            key, value = _key_and_value(copy.data)
            if write := writes.by_digest.get(digest_of(key, value)):
                self._pins[write.entry] = int.from_bytes(record.position[:8])
            if len(record.position) == TOMBSTONE_KEY_BYTES and not self._pins:  # the newest records come first
                tombstones.setdefault(int.from_bytes(record.position[:8]), set()).add(key)
            if key and is_new(key):
                self._add(record, copy, key, value)
        steps = infer_steps(writes, self._states, self._pins, tombstones)
        for step in steps:
            for write in step.writes:
                self._apply(write, step.revision)
        self.revision = max(scan.revision, 1, *(each.modified for each in self._states.values()))
        self.log_revision = steps[-1].revision if steps else 0
        if steps and writes.is_plain:
            self.holes = [each for each in self.holes if each.start < steps[0].revision or each[-1] > self.log_revision]
        for key, attempts in writes.by_key.items():
            if not all(each.is_plain for each in attempts):
                self._doubt("outdated", key)
            elif key in self._rebuilt and (may_be_denied or self._states[key].digest is not None):
                self._doubt("rebuilt", key)

    @property
    def doubts(self) -> tuple[KeyDoubt, ...]:
        found = sorted(self._doubts.items())
        return tuple(KeyDoubt(kind=kind, count=count, objects=tuple(sorted(names))) for kind, (count, names) in found)

    def pages(self, databases: Sequence[PageSource]) -> DatabasePages:
        """Return the result. Users and the leases' TTLs come from the first of `databases` that still has them."""
        records = heapq.merge(self._untouched(), self._touched(), reverse=True)
        ttls = {lease: max(ttl, 1) for lease, (_, ttl) in self._writes.grants.items()}
        base = _with_small_buckets(databases)
        return DatabasePages(
            self._up_to_revision(records), revision=self.revision, lease_ttls=ttls, base=base, is_inexact=True
        )

    def _trust(self, copy: Copy) -> tuple[bool, ...]:
        key, value = _key_and_value(copy.data)
        is_in_log = digest_of(key, value) in self._writes.by_digest
        return is_in_log, not self._writes.is_torn(value), BLANK_PAGE not in value, copy.leaf.is_linked

    def _doubt(self, kind: KeyDoubtKind, key: bytes) -> None:
        count, names = self._doubts.get(kind, (0, []))
        if count < _MAX_NAMED:
            names.append(object_name(key))
        self._doubts[kind] = count + 1, names

    def _add(self, record: FoundRecord, copy: Copy, key: bytes, value: bytes) -> None:
        """Take a key's newest surviving record."""
        writes, revision = self._writes, int.from_bytes(record.position[:8])
        is_deleted = len(record.position) == TOMBSTONE_KEY_BYTES
        if (
            key in writes.by_key
            or lease_of(copy.data) in self._revoked
            or any(each.has(key) for _, each in writes.ranges)
        ):
            try:
                self._states[key] = KeyState(revision) if is_deleted else _state_of(copy.data)
            except UnknownRequestError:
                self._doubt("missing", key)
                return
            self._survivors[key] = record.position, copy.leaf.source, copy.offset, len(copy.data)
            if record.is_compacted and digest_of(key, value) not in writes.by_digest:
                self._states[key] = self._states[key]._replace(digest=None)
        elif is_deleted:
            return
        elif record.is_compacted:  # it was deleted, unless its next record is lost
            if self.holes and revision < self.holes[-1].start:
                self._doubt("missing", key)
        elif writes.is_torn(value):  # the API server could not list its kind
            self._doubt("missing", key)
        else:
            if BLANK_PAGE in value or any(each.data != copy.data for each in record.copies):
                self._doubt("damaged", key)
            elif not copy.leaf.is_linked:
                self._doubt("revived", key)
            self._files.append(copy.leaf.source)
            self._offsets.append(copy.offset)
            self._sizes.append(len(copy.data))

    def _apply(self, write: Write, revision: int) -> None:
        """Apply a write, unless the key's surviving record already includes it."""
        key, old = write.key, self._states.get(write.key, KeyState())
        is_newer = write.if_modified >= old.modified if write.if_modified else revision > old.modified
        if key not in self._rebuilt and not is_newer:
            if revision == old.modified and old.version and write.digest not in (None, old.digest):  # it is torn
                self._states[key], self._rebuilt[key] = old._replace(digest=write.digest, lease=write.lease), write
            return
        if write.digest is None:
            new = KeyState(revision)
        elif write.if_modified and write.if_modified != old.modified:  # at least one version in between is lost
            new = KeyState(revision, write.digest, old.created or write.if_modified, old.version + 2, write.lease)
        elif write.if_modified == 0:
            new = KeyState(revision, write.digest, revision, 1, write.lease)
        else:
            version = (write.if_version or old.version) + 1
            new = KeyState(revision, write.digest, old.created or revision, version, write.lease)
        self._states[key], self._rebuilt[key] = new, write

    def _untouched(self) -> Iterator[Record]:
        for file, offset, size in zip(self._files, self._offsets, self._sizes, strict=True):
            data = file.read(offset - _POSITION_BYTES, _POSITION_BYTES + size)
            yield data[:_POSITION_BYTES], data[_POSITION_BYTES:]

    def _touched(self) -> Iterator[Record]:
        positions = {key: each[0] for key, each in self._survivors.items()}
        for sub, key in enumerate(self._rebuilt, _FIRST_SUB):
            positions[key] = revision_key(self._states[key].modified, sub)
        for key in sorted(positions, key=positions.__getitem__, reverse=True):
            modified, digest, created, version, lease = self._states[key]
            if digest is None:
                continue
            if key in self._rebuilt:
                value = self._writes.value_of(self._rebuilt[key])
                yield (
                    positions[key],
                    put_event(key, value, modified, created=created, version=version, lease=lease).data,
                )
            else:
                position, file, offset, size = self._survivors[key]
                yield position, file.read(offset, size)

    def _up_to_revision(self, records: Iterator[Record]) -> Iterator[Record]:
        """`etcdutl` bumps the revision from the last record, so a final deletion needs its tombstone."""
        for key, state in self._states.items():
            if state == KeyState(self.revision):
                yield delete_event(key, self.revision, sub=(1 << 63) - 1).record
                break
        yield from records


def _key_and_value(data: bytes) -> tuple[bytes, bytes]:
    key, _, start, end = read_key_value(data, 0, len(data))
    return key, data[start:end]


def _state_of(data: bytes) -> KeyState:
    record = Message(data)
    digest = digest_of(record.bytes(1), record.bytes(5))
    return KeyState(record.number(3), digest, record.number(2), record.number(4), record.number(6))


def requires_login(databases: Sequence[PageSource]) -> bool:
    """Return whether etcd's own authentication is enabled in the first of `databases` that still shows it."""
    source = _with_small_buckets(databases)
    return source is not None and has_authentication(BoltFile(source).small_buckets())


def _with_small_buckets(databases: Sequence[PageSource]) -> PageSource | None:
    for commit in (each for database in databases for each in commits(database)):
        with suppress(DamagedError):  # a restore needs none of them
            check_small_buckets(BoltFile(commit))
            return commit
    return None
