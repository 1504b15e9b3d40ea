"""Compare a restore's source with its rivals (restore/source/rules/rivals.py), so that none is dropped unseen.

The comparison has limits:

- It reads up to 20,000 records of each database, or 16 if one is larger than 64 MiB. After 30 seconds it skips the
  remaining backups, and says so.
- etcd's compaction may have removed the evidence. The plan then assumes one history, with two exceptions, in which it
  says that the histories may have diverged. One is that it discards the data of all nodes. The other is a sign of a
  fork: in a write-ahead log, a capture or a later backup, or a revision that fell or was raised manually.
- `member replace` compares nothing, but warns if the member is down for an unknown reason. To save and compare that
  member while the others run, start `holdfast restore run ID --allow cluster_healthy`, and decline its plan.
- A dry run compares only what is stored. Named backups, SQLite databases and nodes whose data only the vendor's script
  reads are not compared.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from functools import partial

from holdfast.backup.forks import StoredStates, was_restored_manually
from holdfast.catalogue.assessment import read_assessments
from holdfast.common import source_rank
from holdfast.distributions import planner_of
from holdfast.errors import PermanentError
from holdfast.formats.snapshot.lineage import Lineage, RecordedState, compare_lineage
from holdfast.formats.snapshot.writer import Record
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogRange
from holdfast.models.restore import ChangeRun
from holdfast.models.restore_source import NodeCopy, RestoreSource, SourceSearch
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.node_copies import seal_copy
from holdfast.restore.source.rules.rivals import Rival, rival_backups, rivals_in_log, rivals_on_nodes, with_rival
from holdfast.restore.source.rules.source_plan import data_on_nodes, reads_nodes
from holdfast.runs.services import Services

# The cluster is down meanwhile, and the function still has to make the plan.
_TIME_LIMIT = timedelta(seconds=30)


def with_divergence(
    services: Services, spec: ClusterSpec, source: RestoreSource, search: SourceSearch, run: ChangeRun | None = None
) -> RestoreSource:
    """Add the newest state of each other history to the source, and keep those of the nodes as emergency backups.

    A damaged state does not stop the restore: the source says that it was not compared. Raises TransientError.
    """
    if source.kind == "vendor":
        return source
    comparison = _Comparison(services, spec)
    rivals = (*rivals_on_nodes(spec.id, search, source), *comparison.stored_rivals(source, search))
    for rival, revision, is_proved in comparison.other_histories(source, rivals):
        if run and isinstance(rival.data, NodeCopy):
            seal_copy(services, run, rival.data)
        source = with_rival(source, rival, revision, is_proved=is_proved)
    return source.model_copy(
        update={"not_compared": tuple(f"{name}: {reason}" for name, reason in comparison.problems.items())}
    )


def preview_divergence(
    services: Services, spec: ClusterSpec, source: RestoreSource, observed: ObservedCluster, *, reads_snapshots: bool
) -> RestoreSource:
    """Compare only what is stored, and name the rest."""
    if reads_snapshots and not source.is_own_data:
        source = with_divergence(services, spec, source, SourceSearch())
    if data_on_nodes(observed) and reads_nodes(planner_of(spec.driver), observed):
        skipped = "the nodes' data"
    elif not reads_snapshots and source.kind != "vendor":
        skipped = "the backups"
    else:
        return source
    note = f"{skipped}: only a run checks whether the histories have diverged"
    return source.model_copy(update={"not_compared": (*source.not_compared, note)})


class _Comparison:
    def __init__(self, services: Services, spec: ClusterSpec) -> None:
        self._services, self._spec, self._states = services, spec, _States(services, spec.id, "restore")
        self._deadline = services.clock() + _TIME_LIMIT
        self.problems: dict[str, str] = {}

    @contextmanager
    def _reading(self, name: str) -> Iterator[None]:
        try:
            yield
        except PermanentError as error:
            self.problems[name] = error.message

    def stored_rivals(self, source: RestoreSource, search: SourceSearch) -> list[Rival]:
        services, cluster_id = self._services, self._spec.id
        ranked = read_assessments(services.reader, cluster_id, services.clock())
        was_restored = partial(was_restored_manually, services.reader, revision=source.revision)
        rivals = [*rival_backups(ranked, source, search, was_restored)]
        if self._spec.continuous:
            from holdfast.continuous.points import timeline_to_latest  # imported late: it loads cryptography

            with self._reading("the continuous log"):
                rivals += rivals_in_log(timeline_to_latest(services, cluster_id), ranked)
        return rivals

    def other_histories(self, source: RestoreSource, rivals: Sequence[Rival]) -> Iterator[tuple[Rival, int, bool]]:
        """Yield each rival to show, with its revision and whether it is proved to have diverged."""
        chosen = None
        with self._reading("the source"):
            chosen = self._states.of_source(source) if rivals else None
        if chosen is None:
            return
        shown: list[RecordedState] = []
        # The oldest state so far that passes for the source's history. It has records that the source has compacted.
        nearest = None
        for rival, state in self._newest_first(rivals):
            lineage = self._lineage(rival, state, chosen)
            is_proved = lineage is Lineage.DIVERGED
            is_unknown = lineage is Lineage.UNKNOWN
            is_ahead = lineage is Lineage.SAME and state.revision > chosen.revision
            may_differ = rival.is_suspect and (is_unknown or is_ahead)
            if is_unknown and nearest and not may_differ:
                may_differ = self._lineage(rival, state, nearest) is Lineage.DIVERGED
            if is_proved or may_differ:
                if all(self._lineage(rival, state, each) is not Lineage.SAME for each in shown):
                    shown.append(state)
                    yield rival, state.revision, is_proved
            elif lineage is not Lineage.UNRELATED and rival.name not in self.problems:
                nearest = state

    def _newest_first(self, rivals: Sequence[Rival]) -> Iterator[tuple[Rival, RecordedState]]:
        states = []
        for rival in rivals:
            with self._reading(rival.name):
                if state := self._states.of_rival(rival):
                    states.append((rival, state))
        while newest := source_rank.newest(states, lambda each: source_rank.Position(each[1].revision)):
            states.remove(newest)
            yield newest

    def _lineage(self, rival: Rival, state: RecordedState, other: RecordedState) -> Lineage:
        if self._services.clock() > self._deadline and not isinstance(rival.data, NodeCopy):  # the restore replaces it
            self.problems["older backups"] = f"the comparison reached its limit of {_TIME_LIMIT.seconds} s"
            return Lineage.UNKNOWN
        with self._reading(rival.name):
            return compare_lineage(state, other)
        return Lineage.UNKNOWN


class _States(StoredStates):
    """Reads the points of the continuous log too."""

    def of_source(self, source: RestoreSource) -> RecordedState | None:
        if source.target is None:
            return self.of_backup(source.backup or "")
        from holdfast.continuous.points import resolve_point  # imported late: it loads cryptography

        point = resolve_point(self._services, self._cluster_id, source.target)
        return self._of_log(point.timeline, point.base, point.revision)

    def of_rival(self, rival: Rival) -> RecordedState | None:
        match rival.data:
            case NodeCopy(state=state, revision=revision):
                return self.of_snapshot(state.snapshot, revision or 0, state.salvage) if state.snapshot else None
            case LogRange() as found:
                return self._of_log(found.timeline, found.base_for(found.last_revision).backup_id, found.last_revision)
            case entry:
                return self.of_backup(entry.backup_id, only_committed=True)

    def _of_log(self, timeline: str, backup: str, revision: int) -> RecordedState | None:
        from holdfast.continuous.log import open_log  # imported late: it loads cryptography

        base = self.of_backup(backup)
        if base is None:
            return None
        log = open_log(self._services, self._cluster_id, timeline)

        def records(up_to: int) -> Iterator[Record]:
            if min(up_to, revision) > base.revision:
                yield from (each.record for each in log.newest_first(base.revision, min(up_to, revision)))
            yield from base.records(up_to)

        return RecordedState(revision, records, is_large=base.is_large)
