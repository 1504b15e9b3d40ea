"""Apply a run's entries to a store, and notice where etcd may have done something else.

Before 3.5, etcd saves its index only with a change of keys or a Raft snapshot, but saves alarms and leases at once.
After a crash, it applies the entries since that index again, and may then accept a put that it had rejected. The log
does not record this. (Source: etcd 3.4 `mvcc/kvstore_txn.go` End, and `etcdserver/server.go` applyEntryNormal.)

The replay ends at damage, a missing file, a snapshot that the leader sent, a CORRUPT alarm, or a request that Holdfast
does not know. It also ends once etcd's own authentication is enabled, which Kubernetes does not use. Changes to etcd's
users and roles are skipped and reported, so the result has those of the base.
"""

from dataclasses import dataclass, field

from holdfast.formats.wal.alignment import small_requests
from holdfast.formats.wal.log import Run
from holdfast.formats.wal.requests import (
    LESS,
    MODIFIED,
    Alarm,
    Grant,
    Put,
    Request,
    Revoke,
    Transaction,
    UnknownRequestError,
)
from holdfast.formats.wal.store import Store


@dataclass
class Playback:
    """`last` is the last entry that was applied, and `stop` says why the next one was not."""

    last: int
    committed_revision: int
    stop: str = ""
    # The first entry whose client knew a revision that the replay had not reached, and the revision at that point.
    unreached: tuple[int, int] | None = None
    # The entries that etcd may have applied twice with another outcome, each with the revision before them.
    ambiguous: dict[range, int] = field(default_factory=dict)

    def doubt(self) -> tuple[int, str]:
        """Return the last revision that is certain and why the later ones are not, or 0 and ""."""
        if self.ambiguous:
            entries, revision = next(iter(self.ambiguous.items()))
            rejected = f"etcd rejected writes in entries {entries[0]} to {entries[-1]}"
            return revision, f"{rejected}, but may have applied them after a restart"
        if self.unreached:
            index, revision = self.unreached
            return revision, f"the client of entry {index} knew a revision that the replay had not reached"
        return 0, ""


def play(store: Store, run: Run, entries: range, *, twice: range = range(0)) -> Playback:
    """Apply `entries`, and repeat those in `twice` as a restarted etcd would."""
    played = Playback(entries.start - 1, store.revision)
    unsaved, leases = entries.start, set[int]()
    for index in entries:
        before, had_alarm = store.revision, store.has_alarm
        try:
            request = run.request(index)
            if played.unreached is None and _expects_later_revision(store, request):
                played.unreached = index, before
            is_new_lease = isinstance(request, Grant) and request.lease in leases and request.lease not in store.leases
            store.apply(request)
            if twice and index == twice[-1]:
                for again in twice:
                    store.apply(run.request(again))
        except UnknownRequestError as error:
            played.stop = f"entry {index} is {error}, which Holdfast cannot replay"
            break
        played.last = index
        if index <= run.committed:
            played.committed_revision = store.revision
        if store.revision > before or not store.saves_index_late:
            unsaved, leases = index + 1, set()
            continue
        if (is_new_lease or (leases and had_alarm != store.has_alarm)) and run.may_have_restarted_after(index):
            played.ambiguous[range(unsaved, index + 1)] = before
        leases |= _leases_in(request)
    return played


def recall_alarms(store: Store, run: Run, last: int) -> None:
    """Raise the alarms that were active at entry `last`. A snapshot of etcd 3.4 can be ahead of its own index."""
    alarms = {each[:2]: each for each in small_requests(run, last) if isinstance(each, Alarm)}
    for alarm in alarms.values():
        if alarm.is_raised:
            store.apply(alarm)


def _leases_in(request: Request) -> set[int]:
    """Return the leases that a request names, with 0 for a put that has none."""
    if isinstance(request, Transaction):
        return {each.lease for each in request.possible() if isinstance(each, Put)}
    return {request.lease} if isinstance(request, Grant | Revoke) else set()


def _expects_later_revision(store: Store, request: Request) -> bool:
    """Clients also ask whether a key is older than the next revision, which proves nothing."""
    comparisons = request.comparisons if isinstance(request, Transaction) else ()
    return any(
        each.target == MODIFIED
        and isinstance(each.operand, int)
        and each.operand > store.revision + (each.relation == LESS)
        for each in comparisons
    )
