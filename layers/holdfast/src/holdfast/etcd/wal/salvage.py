"""Choose the log and the base that give the newest exact state, and replay the one onto the other.

Logs are ranked as Raft ranks candidates: by their last entry's term, then by its index. Among the logs of a majority,
the first has every acknowledged write. All of its entries count, because the stored commit index lags behind.
"""

import io
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile
from typing import NamedTuple, Self

from holdfast.errors import DamagedError, PermanentError
from holdfast.etcd.format.head import read_head
from holdfast.etcd.format.inventory import read_summary
from holdfast.etcd.format.source import BytesSource, PageSource
from holdfast.etcd.format.trailer import TRAILER_BYTES
from holdfast.etcd.format.writer import DatabasePages, write_snapshot
from holdfast.etcd.wal.alignment import Meeting, UnprovenError, find_meeting, prepare
from holdfast.etcd.wal.log import MemberLog, Run
from holdfast.etcd.wal.requests import MODIFIED, Request, Transaction, UnknownRequestError
from holdfast.etcd.wal.store import Store
from holdfast.models.salvage import RestoredCluster, SalvageReport

NOTHING_EXACT = "salvage_impossible"
ONE_HISTORY_HINT = (
    "Pass only the folders that were in use when the cluster stopped: none from before a restore, and none of a member "
    "that had long been down."
)
_EMPTY = "an empty database"


@dataclass(frozen=True)
class Base:
    """A database that a log may continue. It is opened only if it could improve on the result so far.

    A member's own file is checked in full, because it has no hash, and is a result even without a log. A base that
    was `restored` needs no other proof than that cluster's id, which no other restore has.
    """

    name: str
    revision: int
    open: Callable[[], AbstractContextManager[PageSource]]
    is_own: bool = False
    restored: RestoredCluster | None = None

    @classmethod
    def of(cls, name: str, source: PageSource, *, is_own: bool = False) -> Self:
        """Raises DamagedError."""
        return cls(name, read_head(source).revision, lambda: nullcontext(source), is_own)


@dataclass(frozen=True)
class Salvaged:
    report: SalvageReport
    pages: DatabasePages


class _Candidate(NamedTuple):
    member: str
    log: MemberLog
    run: Run
    is_first: bool  # among the logs of its cluster


class _Result(NamedTuple):
    report: SalvageReport
    store: Store
    is_of_first_log: bool


@contextmanager
def salvage(
    logs: Mapping[str, MemberLog],
    bases: Sequence[Base],
    work_dir: Path | None,
    *,
    unused: Iterable[str] = (),
    may_be_mixed: bool = False,
) -> Iterator[Salvaged]:
    """Yield the newest state, whose pages can be read within the block. `logs` are by their members' names.

    `unused` names what the caller could not read. If the files `may_be_mixed` with those from before a restore, a
    database without a log must not contradict a replay. Raises PermanentError `salvage_impossible`.
    """
    search = _Search(logs, work_dir, unused)
    best: _Result | None = None
    replays: list[SalvageReport] = []
    with ExitStack() as kept:
        for base in (*bases, *_empty_base(logs)):
            if best and best.is_of_first_log and base.revision <= best.report.revision:
                continue
            with ExitStack() as stack:
                result = search.attempt(base, stack)
                replays += [result.report] if result and result.report.member else []
                if result and (best is None or _merit(result) > _merit(best)):
                    kept.close()
                    kept.push(stack.pop_all())
                    best = result
        if best is None:
            reasons = "; ".join(search.problems) or "there is no database that a log could continue"
            raise PermanentError(NOTHING_EXACT, f"no exact state can be built: {reasons}")
        if may_be_mixed and not best.report.member:
            _require_same_history(best.report, replays, logs)
        # A restored backup is tried both as itself and as the start of the restored cluster.
        problems = (each for each in search.problems if not each.startswith(f"{best.report.base}: "))
        report = best.report.model_copy(update={"unused": tuple(problems)})
        if ahead := next((base for base in bases if base.revision > report.revision and not base.is_own), None):
            gap = f"{ahead.name} is further, at revision {ahead.revision}, but no log continues it"
            report = report.model_copy(update={"gap": gap})
        yield Salvaged(report, best.store.pages())


def _require_same_history(
    unlinked: SalvageReport, replays: Iterable[SalvageReport], logs: Mapping[str, MemberLog]
) -> None:
    """No member can be ahead of a complete replay. And what is ahead of a restored cluster may precede the restore."""
    for replay in replays:
        if not replay.gap or logs[replay.member].is_restored:
            text = (
                f"{unlinked.base} is at revision {unlinked.revision}, but the log of {replay.member} ends at "
                f"{replay.revision} and does not lead to it, so a restore may lie between them"
            )
            raise PermanentError(NOTHING_EXACT, text, hint=ONE_HISTORY_HINT)


def _merit(result: _Result) -> tuple[int, bool]:
    return result.report.revision, not result.report.gap


def _empty_base(logs: Mapping[str, MemberLog]) -> Iterator[Base]:
    """A young cluster's log still has its first entry, and then needs no base at all."""
    if any(_is_from_scratch(log, run) for log in logs.values() for run in log.runs):
        file = io.BytesIO()
        write_snapshot(file, (), revision=1)
        yield Base.of(_EMPTY, BytesSource(file.getvalue()[:-TRAILER_BYTES]))


def _is_from_scratch(log: MemberLog, run: Run) -> bool:
    """The mark of a restore follows the entries of term 1, so a run that ends among them proves nothing."""
    return run.first == 1 and not log.is_restored and run.term(run.last) > 1


def _require_first_entries(candidate: _Candidate, restored: RestoredCluster) -> None:
    if f"{candidate.log.cluster_id:x}" != restored.cluster_id:
        raise UnprovenError("is not from the cluster that this restore created")
    if candidate.run.first != 1 or not candidate.log.is_restored:
        raise UnprovenError("does not reach back to this restore")


def _ends_alike(one: Run, other: Run) -> bool:
    """In Raft, logs whose last entries have the same index and term are equal."""
    return (one.last, one.term(one.last), one.ending) == (other.last, other.term(other.last), other.ending)


class _Search:
    def __init__(self, logs: Mapping[str, MemberLog], work_dir: Path | None, unused: Iterable[str]) -> None:
        self._logs, self._work_dir = logs, work_dir
        self.problems = [
            *unused,
            *(f"the log of {name}: {each}" for name, log in logs.items() for each in log.problems),
        ]
        runs = [(name, log, run) for name, log in logs.items() for run in log.runs]
        runs.sort(key=lambda each: (each[2].term(each[2].last), each[2].last, not each[2].ending), reverse=True)
        firsts = {log.cluster_id: run for _, log, run in reversed(runs)}
        self._candidates = [
            _Candidate(name, log, run, _ends_alike(run, firsts[log.cluster_id])) for name, log, run in runs
        ]

    def attempt(self, base: Base, stack: ExitStack) -> _Result | None:
        try:
            source = stack.enter_context(base.open())
            if base.is_own:
                read_summary(source, "0" * 64, source.size)
            result, reason = self._replay_best(base, source, stack)
            if result is None and base.is_own:
                store = stack.enter_context(self._open_store(source))
                store.finish()
                gap = f"no log continues it, and etcd saves its last writes only in the log ({reason})"
                report = SalvageReport(base=base.name, base_revision=store.revision, revision=store.revision, gap=gap)
                return _Result(report, store, is_of_first_log=False)
        except (DamagedError, UnknownRequestError) as error:
            result, reason = None, f"it is damaged: {getattr(error, 'message', error)}"
        except PermanentError as error:
            result, reason = None, f"it cannot be read: {error.message}"
        if result is None:
            self.problems.append(f"{base.name}: {reason}")
        return result

    @contextmanager
    def _open_store(self, source: PageSource) -> Iterator[Store]:
        with TemporaryFile(dir=self._work_dir) as spool:
            yield Store(source, spool)

    def _replay_best(self, base: Base, source: PageSource, stack: ExitStack) -> tuple[_Result | None, str]:
        """Return the replay of the first log that continues the base, or else why the first log does not."""
        head, reasons = read_head(source), []
        for candidate in self._candidates:
            if base.name == _EMPTY and not _is_from_scratch(candidate.log, candidate.run):
                continue
            try:
                if base.restored:
                    _require_first_entries(candidate, base.restored)
                is_start = base.name == _EMPTY or base.restored
                meeting = Meeting(0, 0) if is_start else find_meeting(source, head, candidate.run)
                store = stack.enter_context(self._open_store(source))
                if base.restored:
                    store.restore(base.restored.revision)
                if meeting.last:
                    prepare(store, candidate.run, meeting)
                return self._replay(base, store, candidate, meeting.last), ""
            except UnprovenError as error:
                reasons.append(f"the log of {candidate.member} {error}")
        return None, reasons[0] if reasons else "no log has a readable entry"

    def _replay(self, base: Base, store: Store, candidate: _Candidate, after: int) -> _Result:
        run = candidate.run
        # A newer leader may have replaced the other logs' uncommitted entries.
        last, gap = run.last if candidate.is_first else max(min(run.last, run.committed), after), run.ending
        for index in range(after + 1, last + 1):
            try:
                request = run.request(index)
                if base.name == _EMPTY and _expects_older_data(store, request):
                    raise UnprovenError(f"expects older data in entry {index}")
                store.apply(request)
            except UnknownRequestError as error:
                last, gap = index - 1, f"entry {index} is {error}, which Holdfast cannot replay"
                break
        if base.restored and store.revision == base.restored.revision:  # no record would carry a bumped revision
            raise UnprovenError("has no write since this restore")
        store.finish()
        report = SalvageReport(
            base=base.name,
            base_revision=base.restored.revision if base.restored else store.head.revision,
            revision=store.revision,
            member=candidate.member,
            first_index=after + 1,
            last_index=last,
            gap=gap or self._doubt(candidate, store.members),
        )
        return _Result(report, store, candidate.is_first)

    def _doubt(self, candidate: _Candidate, members: set[bytes]) -> str:
        cluster = candidate.log.cluster_id
        if not candidate.is_first:
            first = next(each for each in self._candidates if each.log.cluster_id == cluster)
            return f"the log of {first.member} goes on to entry {first.run.last}, but no base is known to precede it"
        whole = {b"%x" % log.member_id for log in self._logs.values() if log.cluster_id == cluster and log.is_whole}
        # A removed member's log proves nothing. But a restore gives all members ids that its base does not have.
        is_listed = bool(members) and not (candidate.log.is_restored and whole.isdisjoint(members))
        count = len(whole & members if is_listed else whole)
        if 2 * count <= len(members):
            return f"only {count} of {len(members)} members' logs could be read to their end, which is not a majority"
        return ""


def _expects_older_data(store: Store, request: Request) -> bool:
    """Return whether a client knew a revision that the log has not reached, as it would after a hidden restore."""
    comparisons = request.comparisons if isinstance(request, Transaction) else ()
    return any(
        each.target == MODIFIED and isinstance(each.operand, int) and each.operand > store.revision
        for each in comparisons
    )
