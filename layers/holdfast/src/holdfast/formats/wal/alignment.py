"""Prove that a base and a run of entries share a history, and find the last entry that the base includes.

Neither the cluster id nor the base's `consistent_index` proves that: the id survives a wipe, a restore starts the
indexes again, and a merged backup has the index of its own base. So the entries up to that index must explain the
base's newest records.

The log must contain the base's newest writes, as proof that they share a history. A snapshot therefore cannot be the
base if it was taken before a restore, or before the first write after one. Neither can a merged backup that ends in a
deletion. The exception is the backup that Holdfast last restored on a registered kubeadm, GKE on-prem or RKE1 cluster.
"""

from collections.abc import Iterator, Mapping
from itertools import groupby, islice
from typing import NamedTuple

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.head import last_record_revision, read_head
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, main_revision
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.wal.log import MemberLog, Run
from holdfast.formats.wal.requests import (
    Alarm,
    Authentication,
    Delete,
    Grant,
    Message,
    Put,
    Request,
    Revoke,
    Transaction,
    UnknownRequestError,
)
from holdfast.formats.wal.store import Store
from holdfast.models.database import DatabaseHead

# The number of revisions with a put that must be explained, unless the base or the run has fewer.
PUTS_AS_PROOF = 4
_MAX_LEASE_RECORD_BYTES = 256
# How many of the newest common entries two logs must agree on. Empty entries are equal in any history.
_ENTRIES_AS_PROOF = 32


class UnprovenError(Exception):
    """The message continues a sentence about the log, after the base's name."""


class _Change(NamedTuple):
    key: bytes
    value: bytes | None  # None for a deletion
    lease: int


class Meeting(NamedTuple):
    """The base includes the entries up to `last`. The one at `newest` made its newest record."""

    last: int
    newest: int


def may_have_diverged(one: MemberLog, other: MemberLog) -> bool:
    """Return whether two logs differ in a committed entry, or have none in common and the shorter began again."""
    common = [
        (run, other_run, range(max(run.first, other_run.first), _last_committed(run, other_run) + 1))
        for run in one.runs
        for other_run in other.runs
    ]
    if any(_entry(a, index) != _entry(b, index) for a, b, indexes in common for index in indexes[-_ENTRIES_AS_PROOF:]):
        return True
    if not common or any(indexes for _, _, indexes in common):
        return False
    earlier, later = sorted((one, other), key=lambda log: log.runs[-1].last)
    end, start = earlier.runs[-1], later.runs[0]
    has_later_term = end.term(min(end.committed, end.last)) > start.term(start.first)
    began_again = earlier.is_restored or has_later_term or (one.member_id == other.member_id and end.first == 1)
    return began_again and end.last < start.first


def split_histories(logs: Mapping[str, MemberLog]) -> list[list[str]]:
    """Group the logs' names so that none in a group have diverged although they have the same cluster id."""
    groups: list[list[str]] = []
    for name, log in logs.items():
        for group in groups:
            if not any(
                logs[each].cluster_id == log.cluster_id and may_have_diverged(logs[each], log) for each in group
            ):
                group.append(name)
                break
        else:
            groups.append([name])
    return groups


def _last_committed(*runs: Run) -> int:
    return min(min(run.committed, run.last) for run in runs)


def _entry(run: Run, index: int) -> bytes:
    """Return an entry without its record's checksum, which depends on the member's earlier records."""
    return Message(run.record(index)).bytes(3)


def is_merged(head: DatabaseHead) -> bool:
    """Return whether Holdfast wrote the database. etcd's own has had several transactions before its first key."""
    return head.txid <= 1


def find_meeting(base: PageSource, head: DatabaseHead, run: Run) -> Meeting:
    """Raises UnprovenError."""
    index = claimed_index(base, head, run)
    return Meeting(index, _explain(base, run, index))


def is_contradicted(base: PageSource, log: MemberLog) -> bool:
    """Return whether the log covers the base's last entry, but has another term or other writes there.

    This reads only the base's last pages, and shows a fork even after a compaction. Raises DamagedError.
    """
    head = read_head(base)
    index = head.consistent_index
    run = next((each for each in log.runs if each.first <= index <= _last_committed(each)), None)
    if run is None or is_merged(head):
        return False
    if _has_other_term(base, run, index):
        return True
    if last_record_revision(BoltFile(base)) < head.revision:  # a compaction has removed its last change
        return False
    changes, puts = next(_newest_revisions(base), []), 0
    for entry in range(index, run.first - 1, -1):
        request = _request(run, entry)
        if _explains(request, changes):
            return False
        puts += bool(_possible_puts(request))
    return puts >= PUTS_AS_PROOF  # otherwise the change may have come before the log


def _has_other_term(base: PageSource, run: Run, index: int) -> bool:
    term = dict(BoltFile(base).items(b"meta")).get(b"term", b"")
    return int.from_bytes(term) not in (0, run.term(index))


def includes_last_put(base: PageSource, run: Run) -> bool:
    """Return whether the base has the record of one of the run's last puts."""
    puts = (put for index in range(run.last, run.first - 1, -1) for put in _possible_puts(_request(run, index)))
    last = {(each.key, each.value) for each in islice(puts, PUTS_AS_PROOF)}
    return any((each.key, each.value) in last for changes in _newest_revisions(base) for each in changes)


def claimed_index(base: PageSource, head: DatabaseHead, run: Run) -> int:
    """Return the last entry of the run that the base claims to include. Raises UnprovenError."""
    index = _merged_index(base, run) if is_merged(head) else head.consistent_index
    if index < run.first:
        raise UnprovenError(f"starts at entry {run.first}, and this base ends earlier, at entry {index}")
    if index > run.last:
        raise UnprovenError(f"ends at entry {run.last}, and this base is further, at entry {index}")
    if not is_merged(head) and _has_other_term(base, run, index):
        raise UnprovenError(f"is from another history: they disagree about the term of entry {index}")
    return index


def _merged_index(base: PageSource, run: Run) -> int:
    """Return the only entry that can have made the base's last revision."""
    changes = next(_newest_revisions(base), [])
    put = next((each for each in changes if each.value is not None), None)
    if put is None:
        raise UnprovenError("cannot be matched with this base, which was merged and ends in a deletion")
    candidates = (index for index in range(run.first, run.last + 1) if (put.value or put.key) in run.record(index))
    found = [index for index in candidates if _explains(_request(run, index), changes)]
    if len(found) != 1:
        raise UnprovenError(f"has {len(found)} entries that could have made this base's last revision")
    return found[0]


def _explain(base: PageSource, run: Run, index: int) -> int:
    """Find the base's newest revisions among the entries up to `index`, and return the entry of the very newest."""
    newest, puts, position = 0, 0, index + 1
    for changes in _newest_revisions(base):
        earlier = range(position - 1, run.first - 1, -1)
        found = next((each for each in earlier if _explains(_request(run, each), changes)), None)
        if found is None:
            if puts and not any(_possible_puts(_request(run, each)) for each in earlier):
                break  # older records came before the run
            raise UnprovenError("does not explain this base's newest records, so they may be from different histories")
        newest, position = newest or found, found
        puts += any(each.value is not None for each in changes)
        if puts == PUTS_AS_PROOF:
            break
    if not puts:
        raise UnprovenError("cannot be matched with this base, which has no keys")
    return newest


def _newest_revisions(base: PageSource) -> Iterator[list[_Change]]:
    leaves = BoltFile(base).leaves(b"key")
    records = ((position, data[start:end]) for data, elements in leaves for position, start, end in reversed(elements))
    for _, group in groupby(records, key=lambda record: main_revision(record[0])):
        messages = ((len(position) == TOMBSTONE_KEY_BYTES, Message(data)) for position, data in group)
        yield [_Change(each.bytes(1), None if gone else each.bytes(5), each.number(6)) for gone, each in messages]


def _request(run: Run, index: int) -> Request:
    """Only a known request can explain a record."""
    try:
        return run.request(index)
    except UnknownRequestError:
        return None


def _possible_puts(request: Request) -> list[Put]:
    return [each for each in request.possible() if isinstance(each, Put)] if isinstance(request, Transaction) else []


def _explains(request: Request, changes: list[_Change]) -> bool:
    if not isinstance(request, Transaction):
        return isinstance(request, Revoke) and all(each.value is None for each in changes)
    operations = list(request.possible())
    return all(any(_makes(operation, change) for operation in operations) for change in changes)


def _makes(operation: object, change: _Change) -> bool:
    if change.value is None:
        return isinstance(operation, Delete) and operation.span.has(change.key)
    return (
        isinstance(operation, Put)
        and operation.key == change.key
        and (operation.keeps_value or operation.value == change.value)
        and (operation.keeps_lease or operation.lease == change.lease)
    )


def prepare(store: Store, run: Run, meeting: Meeting) -> None:
    """Check the loaded base against the entries that it claims to include, or add the leases that a merge left out.

    Raises UnprovenError or UnknownRequestError.
    """
    if is_merged(store.head):
        _recall_leases(store, run, meeting.last)
        switches = (each for each in small_requests(run, meeting.last) if isinstance(each, Authentication))
        store.doubt_users(may_be_enabled=any(each.is_enabled for each in switches))
        return
    # etcd 3.5.0 to 3.5.2 could store an index before applying its entry.
    for index in range(meeting.last, meeting.newest, -1):
        request = _request(run, index)
        if isinstance(request, Alarm | Grant | Revoke):  # earlier entries met other alarms or leases than the base has
            return
        if isinstance(request, Transaction) and _possible_puts(request) and _is_missing(store, request):
            raise UnprovenError(f"has a write in entry {index} that this base claims to include, but lacks")


def _is_missing(store: Store, request: Transaction) -> bool:
    """A key that was put and then deleted leaves no record in a base that is compacted up to its revision."""
    return store.head.compact_revision < store.revision and bool(store.changes(request))


def small_requests(run: Run, last: int) -> Iterator[Request]:
    """Yield the requests up to entry `last` that can be about a lease, an alarm or authentication; parse no others."""
    for index in range(run.first, last + 1):
        if len(run.record(index)) <= _MAX_LEASE_RECORD_BYTES:
            yield _request(run, index)


def _recall_leases(store: Store, run: Run, last: int) -> None:
    granted: dict[int, Grant] = {}
    store.ended = set()
    for request in small_requests(run, last):
        if isinstance(request, Grant):
            granted.setdefault(request.lease, request)
            store.ended.discard(request.lease)
        elif isinstance(request, Revoke):
            granted.pop(request.lease, None)
            store.ended.add(request.lease)
        elif isinstance(request, Alarm):  # the grants before it may have failed
            granted.clear()
    for grant in granted.values():
        store.grant(grant)
