"""Choose the log and the base that give the newest exact state, and replay the one onto the other.

The bases are tried as they are, then the previous commit of each damaged database, then a patchwork of their intact
leaves. An inexact rescue comes last, and only on request.

docs/how-to/salvage-a-damaged-database.md has the limits.
"""

import io
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import NamedTuple, Self

from holdfast.common.source_rank import Position, newest
from holdfast.errors import DamagedError, PermanentError
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.leaf_scan import OnProgress, Scan
from holdfast.formats.snapshot.meta import commits
from holdfast.formats.snapshot.source import BytesSource, FileSource, PageSource
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.snapshot.writer import DatabasePages, write_snapshot
from holdfast.formats.wal.alignment import (
    Meeting,
    UnprovenError,
    claimed_index,
    find_meeting,
    includes_last_put,
    is_merged,
    prepare,
)
from holdfast.formats.wal.audit import (
    Unconfirmed,
    check_against_log,
    check_beyond_log,
    check_continuity,
    check_end,
    have_same_keys,
)
from holdfast.formats.wal.candidates import Candidate, Candidates
from holdfast.formats.wal.log import MemberLog, Run
from holdfast.formats.wal.patchwork import Tree, write_patchwork
from holdfast.formats.wal.playback import Playback, play, recall_alarms
from holdfast.formats.wal.report_text import object_name
from holdfast.formats.wal.requests import UnknownRequestError
from holdfast.formats.wal.rescue import Rescue, requires_login
from holdfast.formats.wal.store import Store
from holdfast.formats.wal.writes import Writes
from holdfast.models.salvage import KeyDoubt, RestoredCluster, SalvageReport

NOTHING_EXACT = "salvage_impossible"
ONE_HISTORY_HINT = (
    "Pass only the folders that were in use when the cluster stopped: none from before a restore, and none of a member "
    "that had long been down."
)
_EMPTY = "an empty database"
_DENIED_WRITES = (
    "etcd's own authentication may have denied writes that are in the log, so unconditional deletions were not "
    "repeated. After the restore, check etcd's users and whether authentication is enabled"
)
_MAX_RESTARTS_TRIED, _MAX_NAMED = 4, 10


class NothingExactError(PermanentError):
    """`damaged` names the members' databases that must not be used. `can_rescue` if they still have records."""

    def __init__(self, reasons: str, damaged: tuple[str, ...], *, can_rescue: bool) -> None:
        super().__init__(NOTHING_EXACT, f"no exact state can be built: {reasons}")
        self.damaged, self.can_rescue = damaged, can_rescue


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
    member_id: int = 0  # if the log next to it shows whose file it is
    is_stray: bool = False  # it is outside a data directory, so it may be a copy of any member's file

    @classmethod
    def of(cls, name: str, source: PageSource, *, is_own: bool = False) -> Self:
        """Raises DamagedError."""
        return cls(name, read_head(source).revision, lambda: nullcontext(source), is_own)

    @classmethod
    def of_member(cls, name: str, source: PageSource) -> Self:
        """Accept a damaged file too: the salvage names the damage, and may still use parts of it."""
        try:
            return cls.of(name, source, is_own=True)
        except DamagedError:
            return cls(name, 0, lambda: nullcontext(source), is_own=True)


@dataclass(frozen=True)
class Salvaged:
    report: SalvageReport
    pages: DatabasePages


class _Result(NamedTuple):
    """`is_disputed` if other evidence contradicts it, without showing which side is right."""

    report: SalvageReport
    store: Store
    position: Position
    candidate: Candidate | None = None
    is_disputed: bool = False

    @property
    def rank(self) -> Position:
        report = self.report
        return replace(
            self.position,
            preference=(not self.is_disputed, not report.gap, not report.doubts, not report.skipped_user_changes),
        )


@contextmanager
def salvage(
    logs: Mapping[str, MemberLog],
    bases: Sequence[Base],
    work_dir: Path | None,
    *,
    unused: Iterable[str] = (),
    may_be_mixed: bool = False,
    sightings: Mapping[str, Position] | None = None,
    best_effort: bool = False,
    on_progress: OnProgress = lambda _step, _done: None,
) -> Iterator[Salvaged]:
    """Yield the newest state, whose pages can be read within the block. `logs` are by their members' names.

    `unused` names what the caller could not read, and `sightings` has the states that other files show. If the files
    `may_be_mixed` with those from before a restore, a database without a log must not contradict a replay. With
    `best_effort`, an inexact state is preferred to an older one. Raises PermanentError `salvage_impossible`.
    """
    problems = [*unused, *(f"the log of {name}: {each}" for name, log in logs.items() for each in log.problems)]
    candidates = Candidates(logs, sightings or {})
    with ExitStack() as stack:
        search = _Search(candidates, [*bases, *_empty_base(logs)], work_dir, stack.enter_context(ExitStack()))
        search.try_bases()
        scan, damaged = Scan(), {}
        for base in (each for each in bases if each.name in search.damaged):
            with ExitStack() as opened, suppress(DamagedError):  # `problems` already names a copy that cannot be opened
                source = opened.enter_context(base.open())
                scan.add(source, partial(on_progress, f"scanning {base.name}"))
                candidates.sightings.append((base.name, Position(scan.revision)))
                if best_effort or not search.is_finished:
                    damaged[base.name] = source
                    stack.push(opened.pop_all())
        search.try_remains(damaged)
        problems += (f"{name}: {problem}" for name, problem in search.problems.items())
        best = search.best
        if best and may_be_mixed and best.candidate is None:
            _require_same_history(best, search.replays, logs)
        report = _final_report(best, candidates, problems, search.damaged | search.disputed) if best else None
        if best_effort and scan.leaves and (report is None or report.gap):
            rescued = _rescue(scan, damaged, candidates, problems, on_progress, exact=best)
            if report is None or rescued.report.revision > report.revision:
                yield rescued
                return
        if best is None or report is None:
            reasons = "; ".join(problems) or "there is no database that a log could continue"
            raise NothingExactError(reasons, tuple(sorted(search.damaged)), can_rescue=bool(scan.leaves))
        yield Salvaged(report, best.store.pages())


def _final_report(best: _Result, candidates: Candidates, problems: list[str], damaged: set[str]) -> SalvageReport:
    report, seen = best.report, max((each.revision for _, each in candidates.sightings), default=0)
    changes = {
        "unused": tuple(each for each in problems if not each.startswith(f"{report.base}: ")),
        "damaged": tuple(sorted(damaged - {report.base})),
        "gap": "; ".join(filter(None, (report.gap, candidates.later_state(best.position)))),
        "seen_revision": seen if seen > report.revision else 0,
    }
    return report.model_copy(update=changes)


def _rescue(
    scan: Scan,
    databases: dict[str, PageSource],
    candidates: Candidates,
    problems: list[str],
    on_progress: OnProgress,
    *,
    exact: _Result | None = None,
) -> Salvaged:
    first = next(iter(candidates.ranked), None)
    writes = first.writes if first else Writes(Run(1))
    sources = [*databases.values()]
    if exact and requires_login([exact.store.base]):
        sources.append(exact.store.base)
    may_be_denied = writes.switches_authentication or requires_login(sources)
    rescue = Rescue(scan, writes, on_progress, may_be_denied=may_be_denied)
    gaps = ["the state was pieced together from damaged files, and cannot be proved exact", writes.run.ending]
    if may_be_denied:
        gaps.append(_DENIED_WRITES)
    if rescue.log_revision < scan.revision:
        gaps.append(f"no log is known to reach revision {scan.revision}, so later writes may be missing")
    report = SalvageReport(
        base=f"the surviving pages of {', '.join(databases)}",
        base_revision=scan.revision,
        revision=rescue.revision,
        member=first.member if first else "",
        first_index=writes.run.first,
        last_index=writes.run.last,
        gap="; ".join(filter(None, (*gaps, candidates.later_state(Position(rescue.revision, index=writes.run.last))))),
        unused=tuple(problems),
        damaged=tuple(databases),
        is_inexact=True,
        lost_revisions=tuple((each[0], each[-1]) for each in rescue.holes),
        doubts=rescue.doubts,
    )
    return Salvaged(report, rescue.pages(sources))


def _require_same_history(best: _Result, replays: Iterable[SalvageReport], logs: Mapping[str, MemberLog]) -> None:
    """A database that is ahead of a complete replay, or of a restored cluster, may precede a restore.

    That is ruled out if it has the replay's last write: then the log has merely lost its end.
    """
    for replay in replays:
        log = logs[replay.member]
        if (not replay.gap or log.is_restored) and not includes_last_put(best.store.base, log.runs[-1]):
            text = (
                f"{best.report.base} is at revision {best.report.revision}, but the log of {replay.member} ends at "
                f"{replay.revision} and does not lead to it, so a restore may lie between them"
            )
            raise PermanentError(NOTHING_EXACT, text, hint=ONE_HISTORY_HINT)


def _empty_base(logs: Mapping[str, MemberLog]) -> Iterator[Base]:
    """A young cluster's log still has its first entry, and then needs no base at all."""
    if any(_is_from_scratch(log, run) for log in logs.values() for run in log.runs):
        file = io.BytesIO()
        write_snapshot(file, (), revision=1)
        yield Base.of(_EMPTY, BytesSource(file.getvalue()[:-TRAILER_BYTES]))


def _is_from_scratch(log: MemberLog, run: Run) -> bool:
    """The mark of a restore follows the entries of term 1, so a run that ends among them proves nothing."""
    return run.first == 1 and not log.is_restored and run.term(run.last) > 1


def _require_first_entries(candidate: Candidate, restored: RestoredCluster) -> None:
    if f"{candidate.log.cluster_id:x}" != restored.cluster_id:
        raise UnprovenError("is not from the cluster that this restore created")
    if candidate.run.first != 1 or not candidate.log.is_restored:
        raise UnprovenError("does not reach back to this restore")


class _Search:
    """Keeps the best exact result, whose files stay open in `kept`."""

    def __init__(self, candidates: Candidates, bases: Sequence[Base], work_dir: Path | None, kept: ExitStack) -> None:
        self._candidates, self._bases, self._work_dir, self._kept = candidates, bases, work_dir, kept
        self.best: _Result | None = None
        self.replays: list[SalvageReport] = []
        self.problems: dict[str, str] = {}
        self.damaged: set[str] = set()
        self.disputed: set[str] = set()
        self._is_outdated = False

    @property
    def is_finished(self) -> bool:
        """Whether the first log has been replayed, so that no older base can get further."""
        best = self.best
        if best is None or best.candidate is None:
            return False
        report = best.report
        return not (best.candidate.outranked or best.is_disputed or report.doubts or report.skipped_user_changes)

    def try_bases(self) -> None:
        for base in self._bases:
            self._candidates.sightings.append((base.name, Position(base.revision)))
            report = self.best.report if self.best and self.is_finished else None
            # Without the logs of a majority, only a database can show that a later term replaced the last entries.
            if report and 0 < base.revision <= ((report.gap and report.committed_revision) or report.revision):
                continue
            self._try(base)
            if self._is_outdated:
                self.best, self._is_outdated = None, False
                self.try_bases()
                return

    def try_remains(self, databases: Mapping[str, PageSource]) -> None:
        """Try what is left of damaged databases. It counts only if a log continues it."""
        trees = []
        for name, source in databases.items():
            for number, commit in enumerate(commits(source)):
                with suppress(DamagedError):  # `problems` already has the database
                    if number and not self.is_finished:
                        seen = self._candidates.position_of(commit)
                        later = replace(seen, index=seen.index + 1)
                        self._candidates.sightings.append((f"the last commit of {name}", later))
                        self._try_remnant(f"the previous commit of {name}", commit)
                    if not self.is_finished:
                        trees.append((name, Tree(commit)))
        for name, tree in trees:
            if self.is_finished or not self._candidates.ranked:
                return
            with ExitStack() as stack, suppress(DamagedError):
                file, before = stack.enter_context(TemporaryFile(dir=self._work_dir)), self.best
                if write_patchwork(file, tree, [each for _, each in trees], self._candidates.ranked[0].writes):
                    names = ", ".join(dict.fromkeys((name, *databases)))
                    self._try_remnant(
                        f"the intact pages of {names}", FileSource(file.fileno(), file.tell() - TRAILER_BYTES)
                    )
                if self.best is not before:
                    self._kept.push(stack.pop_all())

    def _try_remnant(self, name: str, source: PageSource) -> None:
        with ExitStack() as stack, suppress(DamagedError, UnknownRequestError, UnprovenError):
            base = Base.of(name, source, is_own=True)
            unconfirmed = self._audit(source)
            self._offer(_with_unconfirmed(self._replay_best(base, source, stack), unconfirmed), stack)

    def _try(self, base: Base) -> None:
        with ExitStack() as stack:
            try:
                source = stack.enter_context(base.open())
                self._is_outdated = self._candidates.depose(base.name, source)
                attempt = self._replay_own if base.is_own else self._replay_best
                self._offer(attempt(base, source, stack), stack)
            except UnprovenError as error:
                self.problems[base.name] = str(error)
            except (DamagedError, UnknownRequestError) as error:
                self.problems[base.name] = f"it is damaged: {getattr(error, 'message', error)}"
                if base.is_own:
                    self.damaged.add(base.name)
            except PermanentError as error:
                self.problems[base.name] = f"it cannot be read: {error.message}"

    def _offer(self, result: _Result, stack: ExitStack) -> None:
        if result.candidate:
            self.replays.append(result.report)
        if self.best is None or newest((self.best, result), lambda each: each.rank) is result:
            self._kept.close()
            self._kept.push(stack.pop_all())
            self.best = result

    def _replay_own(self, base: Base, source: PageSource, stack: ExitStack) -> _Result:
        position = self._candidates.position_of(source)
        self._candidates.sightings.append((base.name, position))
        unconfirmed = self._audit(source)
        agreement = self._compare_with_others(base, source)
        try:
            result = self._replay_best(base, source, stack)
        except UnprovenError as error:
            if position.revision <= 1:  # etcd replaces a lost file with an empty one
                raise UnprovenError("it is empty") from error
            store = stack.enter_context(self._open_store(source))
            store.finish()
            gap = f"no log continues it, and etcd saves its last writes only in the log ({error})"
            report = SalvageReport(base=base.name, base_revision=store.revision, revision=store.revision, gap=gap)
            result = _Result(report, store, position)
        if any(agreement.values()):
            return result
        if agreement:
            problem = self.problems[base.name] = f"it differs from {' and '.join(agreement)} at the same revision"
            self.disputed.add(base.name)
            changes = {"gap": f"{base.name} may be damaged: {problem}", "certain_revision": 1}
            result = result._replace(report=result.report.model_copy(update=changes), is_disputed=True)
        return _with_unconfirmed(result, unconfirmed)

    def _audit(self, source: PageSource) -> Unconfirmed:
        """Raises DamagedError."""
        summary = read_summary(source, "0" * 64, source.size)
        check_continuity(source)
        history = self._candidates.position_of(source).history
        for each in self._candidates.ranked:
            if history in (0, each.log.cluster_id):
                with suppress(UnprovenError):  # this log cannot judge it
                    index = claimed_index(source, summary.head, each.run)
                    return check_against_log(source, each.writes, index, is_restored=each.log.is_restored)
        check_end(source)
        for each in self._candidates.ranked:
            if history == each.log.cluster_id and summary.head.consistent_index > each.run.last:
                check_beyond_log(source, each.writes, summary.head.consistent_index)
                break
        return Unconfirmed(summary.live_keys)

    def _compare_with_others(self, base: Base, source: PageSource) -> dict[str, bool]:
        """Return whether each other member's sound database agrees, up to the first that does."""
        agreement, history = {}, self._candidates.position_of(source).history
        for other in (each for each in self._bases if each.is_own and each is not base):
            with suppress(PermanentError), other.open() as theirs:  # an unreadable or damaged file has no vote
                if self._candidates.position_of(theirs).history != history:
                    continue
                is_same = have_same_keys(source, theirs)
                if is_same and _may_be_copies(base, other):
                    continue  # a copy of the same member's file has the same damage
                if is_same:
                    return {other.name: True}
                if is_same is not None:
                    self._audit(theirs)
                    agreement[other.name] = False
        return agreement

    @contextmanager
    def _open_store(self, source: PageSource) -> Iterator[Store]:
        with TemporaryFile(dir=self._work_dir) as spool:
            yield Store(source, spool)

    def _replay_best(self, base: Base, source: PageSource, stack: ExitStack) -> _Result:
        """Replay the first log that continues the base. Raises UnprovenError, which says why the best does not."""
        reasons = []
        for candidate in self._candidates.ranked:
            if base.name == _EMPTY and not _is_from_scratch(candidate.log, candidate.run):
                continue
            try:
                return self._replay(base, source, candidate, stack)
            except UnprovenError as error:
                reasons.append(f"the log of {candidate.member} {error}")
        raise UnprovenError(reasons[0] if reasons else "no log has a readable entry")

    def _replay(self, base: Base, source: PageSource, candidate: Candidate, stack: ExitStack) -> _Result:
        run = candidate.run
        if base.restored:
            _require_first_entries(candidate, base.restored)
        is_start = base.name == _EMPTY or base.restored
        meeting = Meeting(0, 0) if is_start else find_meeting(source, read_head(source), run)
        # A newer leader may have replaced the other logs' uncommitted entries.
        last = min(run.last, run.committed) if candidate.outranked else run.last

        def attempt(twice: range) -> tuple[Store, Playback]:
            store = stack.enter_context(self._open_store(source))
            if base.restored:
                store.restore(base.restored.revision)
            if meeting.last:
                prepare(store, run, meeting)
            if store.saves_index_late and not base.is_own:
                recall_alarms(store, run, meeting.last)
            played = play(store, run, range(meeting.last + 1, last + 1), twice=twice)
            store.finish()
            return store, played

        store, played = _likeliest(attempt)
        if base.name == _EMPTY and played.unreached:  # as after a hidden restore
            raise UnprovenError(f"expects older data in entry {played.unreached[0]}")
        if base.restored and store.revision == base.restored.revision:  # no record would carry a bumped revision
            raise UnprovenError("has no write since this restore")
        if candidate.outranked and is_merged(store.head) and meeting.last > last:
            raise UnprovenError("has entries in this base that the cluster may have discarded")
        certain, doubt = played.doubt()
        gap = (
            played.stop
            or run.ending
            or candidate.outranked
            or self._candidates.lack_of_majority(candidate, store.members)
        )
        report = SalvageReport(
            base=base.name,
            base_revision=base.restored.revision if base.restored else store.head.revision,
            revision=store.revision,
            member=candidate.member,
            first_index=meeting.last + 1,
            last_index=played.last,
            gap="; ".join(filter(None, (doubt, gap))),
            certain_revision=certain,
            skipped_user_changes=store.skipped_user_changes,
            committed_revision=played.committed_revision if played.committed_revision < store.revision else 0,
        )
        if is_merged(store.head) and not base.is_own and meeting.last > run.committed:  # an earlier replay's result
            report = report.model_copy(update={"committed_revision": base.revision})
        position = Position(store.revision, candidate.log.cluster_id, run.term(played.last), played.last)
        return _Result(report, store, position, candidate, is_disputed=bool(doubt))


def _may_be_copies(one: Base, other: Base) -> bool:
    return one.is_stray or other.is_stray or 0 != one.member_id == other.member_id


def _likeliest(attempt: Callable[[range], tuple[Store, Playback]]) -> tuple[Store, Playback]:
    """If clients contradict the plain replay, look for a restart of etcd that explains what they saw."""
    store, played = attempt(range(0))
    suspects = [each for each in played.ambiguous if played.unreached and each.start < played.unreached[0]]
    for twice in reversed(suspects[-_MAX_RESTARTS_TRIED:]):
        other, repeated = attempt(twice)
        if repeated.unreached is None:
            return other, replace(repeated, ambiguous=played.ambiguous)
    return store, played


def _with_unconfirmed(result: _Result, unconfirmed: Unconfirmed) -> _Result:
    names = tuple(map(object_name, unconfirmed.blank[:_MAX_NAMED]))
    doubts = (KeyDoubt(kind="damaged", count=len(unconfirmed.blank), objects=names),) if names else ()
    return result._replace(
        report=result.report.model_copy(update={"unchecked_keys": unconfirmed.keys, "doubts": doubts})
    )
