"""Check a member's database against itself, its log and other members.

bbolt has no checksum for a page. One that never reached the disk can leave a valid tree, which etcd serves without
complaint although records are missing, outdated or torn.

A database counts as damaged if its log or the other members contradict it, even if etcd starts on it.
"""

from collections.abc import Iterator
from typing import NamedTuple

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import lease_of, record_key, revision_key
from holdfast.formats.snapshot.head import last_record_revision, read_head_and_compaction
from holdfast.formats.snapshot.leaf_scan import Scan
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, invalid_record, read_key_value
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import Record
from holdfast.formats.wal.writes import Write, Writes, digest_of
from holdfast.models.text import sanitize

# A value may contain this, but a lost page is more likely.
BLANK_PAGE = bytes(4096)
# So many consecutive records in the log's order show that the log reaches back to them.
_MATCHES_AS_PROOF = 3


class Unconfirmed(NamedTuple):
    """The number of live keys whose values are older than the log, and those of them that contain a blank page."""

    keys: int = 0
    blank: tuple[bytes, ...] = ()


class _Live(NamedTuple):
    modified: int
    digest: int


def check_continuity(source: PageSource) -> None:
    """Require every leaf that a branch names, and every revision since the compaction. Raises DamagedError."""
    expected = max(read_head_and_compaction(source)[1].latest, 1) + 1
    reached: bytes | None = b""
    for leaf in BoltFile(source).intact_leaves(b"key"):
        if leaf.low != reached:
            break
        reached = leaf.high
        for position, _, _ in leaf.elements:
            revision = int.from_bytes(position[:8])
            if revision > expected:
                raise invalid_record(f"it lacks revision {expected}, which has not been compacted")
            expected += revision == expected
    if reached is not None:
        raise invalid_record(f"the page for revision {int.from_bytes(reached[:8])} has other records than it should")


def check_against_log(source: PageSource, writes: Writes, index: int, *, is_restored: bool) -> Unconfirmed:
    """Check a database that claims to include the entries up to `index`. Raises DamagedError."""
    rules, is_new = _KeyRules(source, writes, index, is_restored=is_restored), SeenKeys().add
    live: dict[bytes, _Live] = {}
    unconfirmed, blank = 0, []
    unknown, matches, previous = b"", 0, index + 1
    for position, data in _newest_first(source):
        key, modified, start, end = read_key_value(data, 0, len(data))
        is_live, value = is_new(key), data[start:end]
        if len(position) == TOMBSTONE_KEY_BYTES or not key:
            continue
        digest = digest_of(key, value)
        if write := writes.by_digest.get(digest):
            matches, previous = matches + 1 if write.entry < previous else 1, write.entry
            if unknown and matches >= _MATCHES_AS_PROOF:
                raise _contradiction(unknown, "has a value that no entry wrote")
        elif digest not in writes.by_digest:
            matches = 0
            if is_live and key in writes.by_key and key not in writes.kept_values:
                unknown = key
            if is_live and writes.is_torn(value):
                raise invalid_record(f"the value of {_shown(key)} is torn")
            if is_live and BLANK_PAGE in value:
                blank.append(key)
            unconfirmed += is_live
        if is_live and key in writes.by_key:
            live[key] = _Live(modified, digest)
        if is_live and lease_of(data) in rules.revoked:
            raise _contradiction(key, "has outlived its lease")
    rules.check(live)
    return Unconfirmed(unconfirmed, tuple(blank))


def check_beyond_log(source: PageSource, writes: Writes, index: int) -> None:
    """Check a database that is ahead of the log, at entry `index`. Raises DamagedError.

    Each entry that the log lacks may have deleted a key, but only a compaction can have removed its tombstone.
    """
    rules = _KeyRules(source, writes, writes.run.last, is_restored=True)
    missing = {key for key in rules.required_keys() if not writes.by_key[key][-1].lease}
    missing.difference_update(record_key(data) for _, data in _newest_first(source))
    if len(missing) > index - writes.run.last:
        raise _contradiction(min(missing), f"and {len(missing) - 1} more keys are missing")


def check_end(source: PageSource) -> None:
    """Notice a tree that ends before its own compaction, although the file has later records. Raises DamagedError."""
    compacted, scan = read_head_and_compaction(source)[1].latest, Scan()
    if last_record_revision(BoltFile(source)) <= compacted:
        scan.add(source)
        if scan.revision > compacted:
            raise invalid_record(f"its tree ends at revision {compacted}, but its pages go on to {scan.revision}")


def have_same_keys(one: PageSource, other: PageSource) -> bool | None:
    """Compare two databases at the newest revision that both have. Return None if one has compacted it."""
    heads = [read_head_and_compaction(each) for each in (one, other)]
    revision = min(head.revision for head, _ in heads)
    if revision <= 1 or any(compaction.latest > revision for _, compaction in heads):
        return None
    return _digest_at(one, revision) == _digest_at(other, revision)


def _digest_at(source: PageSource, revision: int) -> int:
    is_new, end = SeenKeys().add, revision_key(revision + 1)
    return sum(
        hash(data)
        for position, data in _newest_first(source)
        if position < end and is_new(record_key(data)) and len(position) != TOMBSTONE_KEY_BYTES
    )


def _newest_first(source: PageSource) -> Iterator[Record]:
    for data, elements in BoltFile(source).leaves(b"key"):
        for position, start, end in reversed(elements):
            yield position, data[start:end]


class _KeyRules:
    """What must be true of a key after the writes in the log, whatever came before them."""

    def __init__(self, source: PageSource, writes: Writes, index: int, *, is_restored: bool) -> None:
        bolt = BoltFile(source)
        small = bolt.small_buckets()
        self._writes, self._index, self._is_restored = writes, index, is_restored
        self._leases = set(map(int.from_bytes, small.get(b"lease", ())))
        self._applies = writes.is_plain and small.get(b"auth", {}).get(b"authEnabled") != b"\1"
        self._last_alarm = index if small.get(b"alarm") else max((entry for entry, _ in writes.alarms), default=0)
        revocations = [each for each in writes.revocations if each[0] <= index and self._applies]
        self._last_revocation = revocations[-1][0] if revocations else 0
        self.revoked = {lease for entry, lease in revocations if lease and self._granted_at(lease) < entry}

    def check(self, live: dict[bytes, _Live]) -> None:
        for key in self.required_keys():
            if key not in live:
                raise _contradiction(key, "is missing")
        for key, record in live.items():
            applied = self._applied(key)
            if self._applies and applied and self._is_outdated(record, applied):
                raise _contradiction(key, f"is older than entry {applied[-1].entry}")

    def required_keys(self) -> Iterator[bytes]:
        for key, writes in self._writes.by_key.items():
            if self._applies and self._must_exist(self._applied(key), writes):
                yield key

    def _applied(self, key: bytes) -> list[Write]:
        return [each for each in self._writes.by_key[key] if each.entry <= self._index]

    def _granted_at(self, lease: int) -> int:
        return self._writes.grants.get(lease, (0, 0))[0]

    def _was_accepted(self, write: Write) -> bool:
        if write.lease and (write.lease not in self._leases or self._granted_at(write.lease) > write.entry):
            return False
        return write.entry > self._last_alarm

    def _is_outdated(self, record: _Live, applied: list[Write]) -> bool:
        last = applied[-1]
        if last.is_unconditional:
            return self._was_accepted(last) and last.digest != record.digest
        # After a restore without a revision bump, clients remember revisions that no longer exist.
        if (last.if_modified or 0) > record.modified and not self._is_restored:
            return True
        return any(each.if_modified == record.modified and self._was_accepted(each) for each in applied)

    def _must_exist(self, applied: list[Write], writes: list[Write]) -> bool:
        first = writes[0]
        if any(first.entry < entry <= self._index and span.has(first.key) for entry, span in self._writes.ranges):
            return False
        if any(each.lease for each in writes) and (not applied or first.entry < self._last_revocation):
            return False
        for each in reversed(applied):
            if each.digest is None:
                return False
            if self._was_accepted(each) and (each.is_unconditional or each.if_modified == 0):
                return True
        # The key was updated throughout the log, and never created.
        revisions = {each.if_modified for each in writes}
        return len(revisions) > 1 and all(revisions) and not self._is_restored


def _contradiction(key: bytes, problem: str) -> DamagedError:
    return invalid_record(f"the log contradicts it: {_shown(key)} {problem}")


def _shown(key: bytes) -> str:
    return sanitize(key.decode(errors="backslashreplace"), 200)
