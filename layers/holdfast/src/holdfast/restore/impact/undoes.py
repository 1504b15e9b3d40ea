"""Find out what a restore undoes: choose the best record of the present, and compare the backup with it.

The present is the emergency backup, unless the cluster has lost its data. Otherwise it is the newest of the log's good
points, the good backups and earlier runs' emergency backups. Nothing here fails a run: what cannot be read is named in
the plan instead.

The plan says which record it used, and what it skipped: encrypted objects, earlier restores' changes, and everything
past 60 seconds, 20,000 objects or 64 MB. Changes after the plan are not covered.
"""

import logging
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cache, partial

from pydantic import ValidationError

from holdfast.catalogue.assessment import find_latest
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import age, minute
from holdfast.continuous.log import open_log
from holdfast.continuous.points import timeline_to_latest
from holdfast.continuous.rules.merges import merge_overrides
from holdfast.continuous.timeline import unsigned_end
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.advice import Task, Urgency
from holdfast.models.applications import Applications
from holdfast.models.base import is_merged
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import RecoveryPoint
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.objects.live.cluster import LiveCluster
from holdfast.objects.snapshot import Snapshot
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.impact.changed_objects import READ, Limits, ObjectReading, State
from holdfast.restore.impact.rules.changes import Changes, ObjectChange, Present
from holdfast.restore.impact.rules.earlier_restores import EarlierRestores, restores_between, with_unrecorded_restores
from holdfast.restore.impact.rules.prevention import SCRIPT, failed_paths, unsent_paths
from holdfast.restore.impact.rules.rules import LEADER_STALE, effects_in_backup, effects_of, is_other_cluster
from holdfast.restore.impact.rules.section import (
    Assessment,
    to_do_list,
    with_effects,
    with_undoes,
    with_unknown_disks,
    without_kept,
)
from holdfast.restore.inspection.observe import newest_backup_for_node
from holdfast.restore.plan.rules.hosts.node_objects import KnownNodes, Nodes, may_lack_node, with_nodes
from holdfast.restore.records.history import backup_revision, read_history
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import unchecked_plan
from holdfast.restore.source.emergency import later_backups
from holdfast.restore.workloads.merged_snapshot import (
    TIME_LIMIT,
    MergeResult,
    inspect_exact,
    merge_snapshot,
    merge_without_pods,
    with_raised_snapshot,
)
from holdfast.restore.workloads.rules.plans import (
    NO_NEWER_STATE,
    can_raise_snapshot,
    why_exact,
    with_applications,
    with_revision_warning,
    without_revision_warning,
)
from holdfast.runs.services import Services

# The Started function has 300 s, of which unreachable nodes can take three minutes. Reading a long log may use only
# part of the time, so that a backup can still take its place.
_TIME_LIMIT, _LOG_TIME_LIMIT = timedelta(seconds=60), timedelta(seconds=35)
# What is left for the comparison if the merged snapshot has used up its time.
_OVERTIME = timedelta(seconds=25)
# Decoded objects take about ten times their stored size.
_MAX_OBJECTS, _MAX_BYTES = 20_000, 64_000_000
# A changed key takes about 1 KB, and a million may have changed.
_MAX_CANDIDATES = 100_000
# How many of the newest unverified backups are checked for being an emergency backup.
_MAX_UNVERIFIED = 5
# Names a point as the second argument of `holdfast object diff --consequences`.
REVISION_PREFIX = "revision="
_LOG = logging.getLogger(__name__)


@dataclass(frozen=True)
class Moment:
    """A state of the cluster: a backup and, with `timeline`, the log's revisions (`after`, `revision`] on top."""

    backup: str
    at: datetime
    timeline: str = ""
    after: int = 0
    revision: int = 0
    is_emergency: bool = False
    is_of_earlier_run: bool = False

    @classmethod
    def of_backup(cls, backup: str, *, is_emergency: bool = False) -> "Moment":
        return cls(backup, parse_backup_id(backup)[0], is_emergency=is_emergency)

    @classmethod
    def of_point(cls, point: RecoveryPoint) -> "Moment":
        return cls(point.base, point.at, point.timeline, point.base_revision, point.revision)

    @property
    def arguments(self) -> str:
        return f"--revision {self.revision}" if self.timeline else self.backup

    def __str__(self) -> str:
        if self.timeline:
            return f"the continuous log up to {minute(self.at)}"
        return f"the {'emergency ' if self.is_emergency else ''}backup of {minute(self.at)}"


class _NotComparableError(Exception):
    """Ends one attempt at a comparison. The argument is the reason."""


class _Timer:
    def __init__(self, clock: Callable[[], datetime]) -> None:
        self._clock, self._started, self._share = clock, clock(), 1.0

    def restart(self, end: datetime) -> None:
        """Shorten all limits alike if less time is left until `end`."""
        self._started = self._clock()
        self._share = min(max((end - self._started) / _TIME_LIMIT, 0), 1)

    def is_past(self, limit: timedelta) -> bool:
        return self._clock() - self._started > limit * self._share

    def check(self, limit: timedelta) -> None:
        if self.is_past(limit):
            raise _NotComparableError(f"could not be read within {(limit * self._share).seconds} s")


def add_undoes(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    plan: RestorePlan,
    *,
    is_preview: bool = False,
    reads_snapshots: bool = True,
    began_at: datetime | None = None,
) -> RestorePlan:
    """Complete the plan of a cluster restore. In a preview, its emergency backup does not exist yet.

    `began_at` is when the function was called (default: now).
    """
    until = (began_at or services.clock()) + TIME_LIMIT
    if plan.job == "replace-member" and plan.hosts:
        nodes = _nodes_in(services, spec, None if is_preview else plan.emergency)
        if not is_preview and may_lack_node(plan, nodes):
            last = newest_backup_for_node(services, spec.id, plan.replaced or "")
            earlier = _nodes_in(services, spec, last.manifest.backup_id if last else None)
            nodes = replace(nodes, earlier=earlier.restored)
        return with_nodes(plan, nodes)[0]
    if plan.job != "restore":
        return plan
    planner = planner_of(spec.driver)
    kept = MergeResult(Applications(exact_requested=request.exact, exact_because=why_exact(planner, plan)))
    if plan.source and plan.source.is_own_data:
        kept = MergeResult(Applications(exact_requested=request.exact, basis="the nodes' own data"))
        nodes = _nodes_in(services, spec, plan.backup_id if plan.hosts and reads_snapshots else None)
        found = Assessment("Not compared: the nodes' own data is the newest state that is known.", nodes=nodes)
    elif plan.backup_id is None:
        found = Assessment("Not compared: Holdfast cannot read Rancher's snapshots.")
    elif any(finding.level == "refuse" for finding in plan.findings):
        found = Assessment("Not compared: a check blocks this restore.")
    elif not reads_snapshots:
        found = Assessment("Not compared: this preview may not read backups. A run compares them.")
    elif plan.unmerged and plan.point and plan.point.node:
        found = Assessment("Not compared: only a run compares a point from a write-ahead log.")
    else:
        restored = Moment.of_point(plan.point) if plan.unmerged and plan.point else Moment.of_backup(plan.backup_id)
        kept, found = _keep_and_compare(services, spec, plan, kept, restored, until, is_preview=is_preview)
    plan = with_applications(plan, kept.applications)
    if can_raise_snapshot(planner, plan) and not plan.merged_snapshot:
        if is_preview:
            plan = without_revision_warning(plan)
        elif plan.backup_id:
            plan = with_raised_snapshot(services, plan, Moment.of_backup(plan.backup_id), until)
    if planner.needs_raised_snapshot(plan) and not (plan.merged_snapshot or is_preview):
        plan = with_revision_warning(plan)
    return with_undoes(plan, without_kept(found, kept.added), prevent=request.prevent_dangers)


def _keep_and_compare(
    services: Services,
    spec: ClusterSpec,
    plan: RestorePlan,
    kept: MergeResult,
    restored: Moment,
    until: datetime,
    *,
    is_preview: bool,
) -> tuple[MergeResult, Assessment]:
    """Keep the facts first, so that a slow comparison costs only its own list. `kept` says if that is ruled out."""
    emergency, timer = _emergency_backup(plan), _Timer(services.clock)
    is_postponed = is_preview and emergency is not None  # to the run, whose emergency backup is current
    emergency = None if is_preview else emergency
    may_keep = not (kept.applications.exact_requested or kept.applications.exact_because)
    with limited_comparison(services, spec, plan.made_at, plan.allowed, timer) as comparison:
        newest = None
        if may_keep and not is_postponed:
            kept = MergeResult(Applications(exact_because=comparison.unsigned_reason(restored) or NO_NEWER_STATE))
        for newest in comparison.newer_states(restored, emergency):
            if may_keep:
                is_current = is_postponed or newest == emergency
                kept = merge_snapshot(
                    services, plan, restored, newest, until, stores=not is_preview, is_current=is_current
                )
            if not kept.is_unusable:
                break
        effects, gaps = kept.effects, list[str]()
        if kept.applications.exact_requested or kept.applications.exact_because:
            limit = min(services.clock() + _TIME_LIMIT, until + _OVERTIME)
            effects, gaps = inspect_exact(services, plan, restored, newest, limit, is_current=newest == emergency)
            others = [each for each in effects if each.code != LEADER_STALE]
            may_change = not (kept.applications.exact_requested or planner_of(spec.driver).why_unmodified(plan))
            known = None if gaps else newest
            if may_change and (known or len(others) < len(effects)):
                changed = merge_without_pods(
                    services, plan, restored, known, limit, stores=not is_preview, is_current=known == emergency
                )
                if changed:
                    applications = kept.applications.model_copy(
                        update={"merged_snapshot": changed.applications.merged_snapshot}
                    )
                    kept = replace(kept, applications=applications, added=changed.added)
                    effects = [*changed.effects, *others]
        timer.restart(until + _OVERTIME)
        found = with_effects(comparison.with_newest(restored, emergency, kept.operated), effects, gaps)
    if is_postponed:
        found = replace(found, basis=f"{found.basis} A run compares with its emergency backup.")
    elif emergency is None:
        restored_at = plan.point.at if plan.point else restored.at
        found = with_unknown_disks(found, plan, max(restored_at, newest.at) if newest else restored_at)
    return kept, found


def _nodes_in(services: Services, spec: ClusterSpec, backup: str | None) -> KnownNodes:
    if backup is None:
        return KnownNodes()
    with limited_comparison(services, spec, services.clock()) as comparison:
        return comparison.known_nodes(Moment.of_backup(backup))


@contextmanager
def limited_comparison(
    services: Services, spec: ClusterSpec, now: datetime, allow: Collection[str] = (), timer: _Timer | None = None
) -> Iterator["Comparison"]:
    """Compare within a plan's limits, without encryption keys, and without marking any backup as damaged."""
    timer = timer or _Timer(services.clock)
    check = partial(timer.check, _TIME_LIMIT)
    with ExitStack() as stack:

        def open_snapshot(backup: str) -> Snapshot:
            opened = open_backup(services, spec.id, backup, progress=lambda _: check(), report_download=False)
            snapshot = stack.enter_context(opened)
            return replace(snapshot, source=_TimedSource(snapshot.source, check))

        yield Comparison(services, spec, now, open_snapshot, allow=allow, timer=timer)


def _emergency_backup(plan: RestorePlan) -> Moment | None:
    """Return the emergency backup, unless it is of an emptied cluster."""
    datastore = plan.assumes.datastore if plan.assumes else None
    is_emptied = (datastore and datastore.is_wiped) or any(each.code == CLUSTER_LOST_DATA for each in plan.findings)
    return Moment.of_backup(plan.emergency, is_emergency=True) if plan.emergency and not is_emptied else None


def follow_up_tasks(services: Services, run: ChangeRun, plan: RestorePlan | None) -> tuple[str, ...]:
    """Return the to-do list for the outcome of a run that has put the restored data into service."""
    if plan is None or plan.undoes is None:
        return ()
    names = {step.name for step in plan.steps if step.script == SCRIPT}
    records = Journal(services, run).records_of(names) if names else ()
    reports = {
        each.step: each.report for each in sorted(records, key=lambda each: each.attempt) if each.status == "done"
    }
    failed: dict[str, str] = {}
    for step in map(plan.step, names):
        report = reports.get(step.name)
        failed |= unsent_paths(step) if report is None else failed_paths(step, report.get("failed", {}))
    tasks = tuple(to_do_list(plan.undoes, failed))
    if plan.backup_id and (later := later_backups(services, run)):
        command = _list_command(plan.cluster_id, plan.backup_id, later[-1])
        # The plan's commands would bring back a version that has been replaced since.
        older, newer = (f"holdfast object restore {plan.cluster_id} {each} " for each in (plan.emergency, later[-1]))
        tasks = tuple(_reworded(each, each.replace(older, newer)) for each in tasks)
        text = f"the restore also undid what changed after the plan was made. Check that for dangers: {command}"
        tasks += (Task(text, urgency=Urgency.CHECK),)
    return tasks


def _reworded(sentence: str, text: str) -> str:
    return Task(text, sentence.machine, sentence.urgency) if isinstance(sentence, Task) else text


def tasks_after_failure(services: Services, run: ChangeRun, plan: RestorePlan, journal: Journal) -> tuple[str, ...]:
    """Return the to-do list if an API server may be serving the restored data, because the dangers are real by then."""
    restarts = plan.steps_of("RestartCluster")
    starts = [step for step in restarts if step.script.endswith("start_api")] or restarts
    is_serving = any(journal.was_started(step, each.node) for step in starts for each in step.commands)
    try:
        return follow_up_tasks(services, run, plan) if is_serving else ()
    except HoldfastError, ValidationError:  # the failure itself must still be reported
        return ("the journal could not be read, so check the plan's dangers: they may be in effect",)


class Comparison:
    """Compares states of one cluster. With a `timer`, it keeps to a plan's limits."""

    def __init__(
        self,
        services: Services,
        spec: ClusterSpec,
        now: datetime,
        open_snapshot: Callable[[str], Snapshot],
        *,
        allow: Collection[str] = (),
        timer: _Timer | None = None,
    ) -> None:
        self._services, self._spec, self._now, self._allow = services, spec, now, merge_overrides(allow)
        self._open_snapshot, self._timer = cache(open_snapshot), timer
        # Decoding stops a little earlier than reading, which cannot return a partial result.
        is_late = partial(timer.is_past, _TIME_LIMIT * 0.9) if timer else None
        self._limits = Limits(_MAX_OBJECTS, _MAX_BYTES, is_late, _MAX_CANDIDATES) if is_late else Limits()
        self._states: dict[Moment, State] = {}
        self._passed_over: tuple[BackupAssessment, ...] = ()
        self._stored_states = cache(self._find_stored_states)

    def newer_states(self, restored: Moment, emergency: Moment | None = None) -> Iterator[Moment]:
        """Yield the states that `with_newest` tries, without reading their objects. Raises nothing."""
        for present in self._presents(restored, emergency, []):
            if _attempt(str(present), partial(self._is_behind, restored, present), []) is False:
                yield present

    def with_newest(
        self, restored: Moment, emergency: Moment | None = None, staying: Collection[ParsedKey] = ()
    ) -> Assessment:
        """Compare with the best present that can be read, or else inspect the backup alone. Raises nothing.

        The restore undoes no change to the objects that are `staying`.
        """
        problems: list[str] = []
        if not _attempt("the backup", lambda: self._state(restored), problems):
            return Assessment(f"Not compared: {problems[0]}.")
        for present in self._presents(restored, emergency, problems):
            if found := _attempt(str(present), partial(self._with_moment, restored, present, staying), problems):
                gaps = (*found.gaps, *(f"Passed over: {each}." for each in problems))
                return replace(found, gaps=gaps, nodes=self.known_nodes(restored, present), present=present)
        nothing = "no later backup can be trusted" if self._passed_over else "nothing newer can be read"
        reason = "; ".join(problems) or self.unsigned_reason(restored) or nothing
        alone = _attempt("the backup", partial(self._alone, restored), problems)
        basis = f"Not compared: {reason}."
        if alone is None:
            return Assessment(basis, gaps=(f"Not inspected: {problems[-1]}.",))
        return replace(alone, basis=basis, nodes=self.known_nodes(restored))

    def unsigned_reason(self, restored: Moment) -> str:
        """Return why the log's newest writes do not count as a newer state, or "". Raises nothing."""
        end = _attempt("the continuous log", partial(unsigned_end, self._services, self._spec), [])
        if end is None or "log_unsigned" in self._allow or end.range.end <= restored.at:
            return ""
        return "the newer writes in the continuous log are not signed"

    def known_nodes(self, restored: Moment, present: Moment | None = None) -> KnownNodes:
        """Read the Nodes. Raises nothing: without them, a plan goes by the machines' roles."""

        def read(moment: Moment) -> Nodes:
            return _attempt("the Nodes", lambda: ObjectReading(self._limits).nodes(self._state(moment)), []) or {}

        before = read(restored)
        return KnownNodes(before, read(present) if present and before else {})

    def with_other(self, restored: Moment, other: Moment) -> Assessment:
        """Compare with a given backup or point. Raises the errors of reading either."""
        if other.at < restored.at:
            return Assessment(f"Not compared: {other} is older. Name the backup to restore first.")
        try:
            return self._with_moment(restored, other)
        except _NotComparableError as error:
            return Assessment(f"Not compared: {other} {error}.")

    def with_live(self, restored: Moment, cluster: LiveCluster) -> Assessment:
        """Compare with the running cluster. Raises the errors of reading either."""
        reading = ObjectReading(self._limits)
        objects = reading.live_changes(self._state(restored), cluster)
        basis = "Compared with the running cluster. Pending deletions count only in the kinds that have a rule."
        try:
            present = Present(self._now, f"{self._spec.id} EMERGENCY_BACKUP")
            return self._judge(reading, objects, restored, present, basis)
        except _NotComparableError:
            return Assessment("Not compared: the running cluster was emptied, or is a different one.")

    def _with_moment(self, restored: Moment, present: Moment, staying: Collection[ParsedKey] = ()) -> Assessment:
        reading = ObjectReading(self._limits)
        changed = reading.changes(self._state(restored), self._state(present))
        objects = [each for each in changed if each.key not in staying]
        unknown = f"The last {age(max((self._now - present.at).total_seconds(), 0) // 1)} are unknown."
        is_current = present.is_emergency and not present.is_of_earlier_run
        basis = f"Compared with {present}. {'Later changes are not included.' if is_current else unknown}"
        source = f"{self._spec.id} {present.arguments}{' --allow backup_not_verified' if present.is_emergency else ''}"
        found = self._judge(reading, objects, restored, Present(present.at, source), basis, self._revision_of(present))
        other = f"{REVISION_PREFIX}{present.revision}" if present.timeline else present.backup
        return replace(found, list_command=_list_command(self._spec.id, restored.arguments, other))

    def _plan_of(self, run_id: str) -> RestorePlan | None:
        return unchecked_plan(self._services.reader, self._spec.id, run_id)

    def _judge(
        self,
        reading: ObjectReading,
        objects: list[ObjectChange],
        restored: Moment,
        present: Present,
        basis: str,
        present_revision: int = 0,
    ) -> Assessment:
        history = read_history(self._services.reader, self._spec.id)
        earlier = restores_between(history, self._plan_of, restored.at, present.at)
        revision = self._revision_of(restored)
        is_behind = _is_lower(present_revision, revision, earlier)
        earlier = with_unrecorded_restores(earlier, history, objects, (revision, present_revision))
        changes = Changes(
            objects, present, self._now, reading.created, earlier.fork, reading.unread, reading.is_cut_short
        )
        if is_other_cluster(changes):
            raise _NotComparableError("is of an emptied or different cluster")
        if is_behind:
            raise _NotComparableError("has a lower revision than the backup")
        effects, malformed = effects_of(changes)
        reading.unreadable += malformed
        gaps = [f"Partly compared: {each}." for each in reading.gaps()]
        return Assessment(basis, effects, (*gaps, *earlier.gaps), is_compared=True)

    def _is_behind(self, restored: Moment, present: Moment) -> bool:
        history = read_history(self._services.reader, self._spec.id)
        earlier = restores_between(history, self._plan_of, restored.at, present.at)
        return _is_lower(self._revision_of(present), self._revision_of(restored), earlier)

    def _revision_of(self, moment: Moment) -> int:
        return moment.revision or backup_revision(self._services.reader, self._spec.id, moment.backup)

    def _alone(self, restored: Moment) -> Assessment:
        reading = ObjectReading(self._limits)
        effects, malformed = effects_in_backup(reading.backup_objects(self._state(restored)), self._now)
        reading.unreadable += malformed
        gaps = [f"Partly inspected: {each}." for each in reading.gaps()]
        return Assessment("", effects, gaps, list_command=_list_command(self._spec.id, restored.arguments))

    def _presents(self, restored: Moment, emergency: Moment | None, problems: list[str]) -> Iterator[Moment]:
        if emergency:
            yield emergency
        states, unlisted = self._stored_states(restored, emergency)
        problems += unlisted
        yield from states

    def _find_stored_states(self, restored: Moment, emergency: Moment | None) -> tuple[list[Moment], list[str]]:
        """Return the states after the backup, newest first, and what could not be listed."""
        problems: list[str] = []
        since = _attempt("the backup", partial(self._time_of, restored), problems) or restored.at
        found = (
            _attempt("the list of backups", self._newest_backup, problems),
            _attempt("an earlier run's emergency backup", self._newest_emergency_backup, problems),
            _attempt("the continuous log", self._newest_point, problems) if self._spec.continuous else None,
        )
        newer = (
            each for each in found if each and each.at > since and not (emergency and each.backup == emergency.backup)
        )
        return sorted(newer, key=lambda each: each.at, reverse=True), problems

    def _time_of(self, moment: Moment) -> datetime:
        is_point = is_merged(moment.backup)
        merge = load_signed(self._services, self._spec.id, moment.backup).manifest.merge if is_point else None
        return merge.point.at if merge else moment.at

    def _newest_backup(self) -> Moment | None:
        found = find_latest(self._services.reader, self._spec.id, self._services.clock())
        latest, self._passed_over = found.chosen, found.passed_over
        return Moment.of_backup(latest.backup_id) if latest and latest.can_be_latest else None

    def _newest_emergency_backup(self) -> Moment | None:
        """Search the backups that `_newest_backup` has passed over. Only its run's plan shows what a backup holds."""
        unverified = [
            each.backup_id
            for each in self._passed_over
            if each.has("not_verified") and each.entry.kind == "manual" and not each.has("future_dated")
        ]
        for backup in unverified[:_MAX_UNVERIFIED]:
            plan = self._plan_of(load_signed(self._services, self._spec.id, backup).manifest.run_id)
            if plan and plan.emergency == backup and (moment := _emergency_backup(plan)):
                return replace(moment, is_of_earlier_run=True)
        return None

    def _newest_point(self) -> Moment | None:
        ranges = timeline_to_latest(self._services, self._spec.id).ranges
        if not ranges:
            return None
        newest = ranges[-1]
        base = newest.base_for(newest.last_revision)
        return Moment(base.backup_id, newest.end, newest.timeline, base.revision, newest.last_revision)

    def _state(self, moment: Moment) -> State:
        snapshot = self._open_snapshot(moment.backup)
        if moment.revision <= moment.after:
            return State(snapshot)

        def is_wanted(key: bytes) -> bool:
            if self._timer:
                self._timer.check(_LOG_TIME_LIMIT)
            return READ.may_match_key(snapshot.normalize(key))

        if moment not in self._states:
            log = open_log(self._services, self._spec.id, moment.timeline, self._allow)
            events = log.events(moment.after, moment.revision, is_wanted)
            self._states[moment] = State(snapshot, {event.key: event for event in events})
        return self._states[moment]


class _TimedSource:
    """Ends a scan of a database when the time is up."""

    def __init__(self, source: PageSource, check: Callable[[], None]) -> None:
        self._source, self._check, self.size = source, check, source.size

    def read(self, offset: int, length: int) -> bytes:
        self._check()
        return self._source.read(offset, length)


def _is_lower(present: int, restored: int, earlier: EarlierRestores) -> bool:
    """Recognize a member that was cut off, an old file that was imported, or a manual restore."""
    return 0 < present < restored and not earlier.gaps


def _attempt[T](subject: str, work: Callable[[], T], problems: list[str]) -> T | None:
    """Return the result, or add the reason for a failure to `problems`."""
    try:
        return work()
    except _NotComparableError as error:
        problems.append(f"{subject} {error}")
    except HoldfastError as error:
        cause = (
            "access denied; on AWS, that needs ObjectReaderPolicy"
            if error.code == "storage_access_denied"
            else error.code
        )
        problems.append(f"{subject} could not be read ({cause})")
    except Exception as error:  # noqa: BLE001 - a fault in the comparison must not block a restore
        _LOG.warning("warning: could not compare with %s: %s", subject, type(error).__name__)
        problems.append(f"{subject} could not be read ({type(error).__name__})")
    return None


def _list_command(cluster_id: str, restored: str, other: str = "") -> str:
    return " ".join(filter(None, ("holdfast object diff", cluster_id, restored, other, "--consequences")))
