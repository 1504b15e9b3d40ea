"""The Started state: inspect the cluster and the backup, plan or refuse the run, and take the emergency backup."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from functools import partial

from holdfast.distributions import planner_of
from holdfast.engine.catalogue.listed_once import with_catalog_listed_once
from holdfast.engine.leases import lease_cluster, take_lease
from holdfast.engine.nodes.machines import left_out_machines, survey_for_change, untrusted_failures
from holdfast.engine.object_restore.plan import plan_objects, poll_object_plan
from holdfast.engine.restore.acceptance import require_spec_allows
from holdfast.engine.restore.before_approval import (
    back_up_first,
    poll_emergency_backup,
    poll_stopped_data,
    ready_for_approval,
    with_machines,
)
from holdfast.engine.restore.console import resolved_request
from holdfast.engine.restore.divergence import preview_divergence
from holdfast.engine.restore.history import backup_revision, with_history
from holdfast.engine.restore.lost_record import rebuilt_record
from holdfast.engine.restore.node_copies import (
    begin_copies,
)
from holdfast.engine.restore.observe import (
    observed_in,
)
from holdfast.engine.restore.plan_inputs import (
    backup_for,
    changes_etcd,
    observe_for_plan,
    plan_emergency_backup,
    with_remainder,
    with_scope,
    with_stored_facts,
)
from holdfast.engine.restore.point import MERGING, poll_merge, preview_point, with_log_facts
from holdfast.engine.restore.preparation import poll_preparation
from holdfast.engine.restore.rancher_planner import poll_rancher_plan
from holdfast.engine.restore.run_state import (
    LEASE_DURATION,
    record_of,
    require_ownership,
    resume_or_abort,
)
from holdfast.engine.restore.source_search import observe_for_source, poll_source, preview_source
from holdfast.engine.restore.started_stage import BACKING_UP_FIRST, PLANNING, Stage, stage_of
from holdfast.engine.restore.stored_bundles import check_stored_bundles
from holdfast.engine.restore.undoes import add_undoes
from holdfast.engine.restore.wal_point import NO_POINT, WalPointJob, dry_run_error, needs_wal, prefers_wal
from holdfast.engine.run_spec import keep_spec, spec_of_run
from holdfast.engine.services import Services
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.change_tasks import AbortRun, RestoreBackup, RestoreObjects, ResumeRun
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import MergedPoint
from holdfast.models.data_copy import Remainder
from holdfast.models.differences import ClusterComparison
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan, Finding
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, RestorePlan, StartedPoll
from holdfast.models.restore_source import RestoreSource
from holdfast.models.run import BackupState, Pending, Progress
from holdfast.planning.backups.backup_plan import raise_if_refused
from holdfast.planning.outages.plan_findings import check_repairs, with_outage_cause
from holdfast.planning.restores.advised_restore import advised_restore
from holdfast.planning.restores.backup_doubts import corruption_warnings
from holdfast.planning.restores.differences import check_comparison
from holdfast.planning.restores.gate import assumptions_of, rewinds_data
from holdfast.planning.restores.kept_answers import answers_to_keep, can_plan_with
from holdfast.planning.restores.lost_data import with_lost_data
from holdfast.planning.restores.observed_cluster import ChosenBackup, ObservedCluster, node_names
from holdfast.planning.restores.preparation import with_preparation
from holdfast.planning.restores.remainder import data_to_save
from holdfast.planning.restores.restore_advice import PLAN_OUTDATED
from holdfast.planning.restores.restore_findings import emergency_findings, override_and_sort
from holdfast.planning.restores.restore_loss import written_since
from holdfast.planning.restores.restore_nodes import FILE_RESTORING_MODES
from holdfast.planning.restores.restore_quota import check_quota
from holdfast.planning.restores.restore_scope import (
    gone_nodes,
    left_out_findings,
    returned_nodes,
    without_nodes,
)
from holdfast.planning.restores.rivals import divergence_findings
from holdfast.planning.restores.source_choice import (
    as_prediction,
    is_saved_in,
    needs_source,
    newer_data_findings,
    request_for,
    with_saved_data,
)
from holdfast.planning.restores.wal_points import continued, not_continued


def start(
    services: Services, request: ChangeRequest, execution: str, started_at: datetime, poll: StartedPoll | None
) -> ChangeState:
    """Poll once. The plan is stored last, after all checks and the emergency backup.

    Raises RefusedError with the code of the first failed check, before anything is changed.
    """
    if isinstance(request.task, ResumeRun | AbortRun):
        return resume_or_abort(services, request, execution, rebuilt_record(services, request, execution))
    # The survey of tagged machines comes before a stage's own first poll.
    own_poll = None if poll and poll.machines and poll.machines.tagged and not poll.merging else poll
    stage = stage_of(request, own_poll)
    if stage is not Stage.PREPARING:
        request = resolved_request(services, request, execution, poll)
    started = _Started(with_catalog_listed_once(services, request.cluster), request, execution, started_at, poll)
    state = started.advance(stage, own_poll)
    if state.look is None or stage is Stage.PREPARING:
        return state
    signer = request.requested_by if request.proof else ""  # the proof may expire before the last poll
    carried = {"source": started.source, "answers": started.answers, "requested_by": signer, "merged": started.replayed}
    return state.model_copy(
        update={"look": state.look.model_copy(update=carried | {"machines": started.machines_to_carry()})}
    )


class _Started:
    """One call of Started. A stage that ends goes on to the next, which begins without a poll."""

    def __init__(
        self,
        services: Services,
        request: ChangeRequest,
        execution: str,
        started_at: datetime,
        poll: StartedPoll | None,
    ) -> None:
        source, self.answers = (poll.source, poll.answers) if poll else (None, None)
        self._services, self._execution, self._started_at = services, execution, started_at
        self._request = request_for(request, source) if source else request
        self._merged: MergedPoint | None = None
        self.source, self.replayed = source, poll.merged if poll else None
        self._poll, self._machines = poll, poll.machines if poll else None

    def machines_to_carry(self) -> Pending | None:
        """A finished survey's reports would be outdated by the next call."""
        machines = self._machines
        if machines is None or machines.tagged:
            return machines
        return machines.model_copy(update={"surveys": (), "etcds": ()})

    def _open(self, poll: StartedPoll | None, step: str = PLANNING) -> ClusterSpec | StartedPoll:
        """Open the run, and return its spec, or the state while its tagged machines are being surveyed."""
        services, run = self._services, self._run
        spec = _open_run(services, self._request, run, poll, step)
        # A retried call may find machines in the record, but has lost the verdict on them.
        is_first = self._poll is None or (self._poll.merging and not self._poll.wal_point)
        is_unsorted = bool(self._machines.tagged) if self._machines else is_first
        if self._request.objects or not (spec.transport.machine_tags and is_unsorted):
            return spec
        survey = survey_for_change(self._request)
        spec, self._machines = survey.poll(services, spec.without_instances(), run.run_id, self._machines)
        if self._machines and self._machines.tagged:
            waiting = self._poll or StartedPoll(wait_s=1, since=run.started_at)
            return waiting.model_copy(update={"wait_s": self._machines.wait_s})
        keep_spec(services, run, spec)
        return spec

    @property
    def _run(self) -> ChangeRun:
        return _new_run(self._request, self._execution, self._started_at)

    def advance(self, stage: Stage, poll: StartedPoll | None) -> ChangeState:
        match stage, poll:
            case Stage.CHOOSING_SOURCE, _:
                return self._choose_source(poll)
            case Stage.MERGING, _:
                return self._await_merge(poll) or self._plan(None)
            case Stage.PLANNING, _:
                return self._await_merge(poll) or self._plan(poll)
            case Stage.COPYING_FILES, StartedPoll() as waiting:
                return self._await_merge(poll) or self._copy_files(waiting)
            case Stage.BACKING_UP, StartedPoll(emergency=BackupState() as backup) as waiting:
                return self._await_merge(poll) or self._back_up(waiting, backup)
            case Stage.PREPARING, StartedPoll(preparing=ChangeRun() as run) as waiting:
                return ChangeState(run=run, look=poll_preparation(self._services, run, waiting))
        raise ValueError(f"{stage} has no polling state")

    def _choose_source(self, poll: StartedPoll | None) -> ChangeState:
        services, request, run = self._services, self._request, self._run
        spec = self._open(poll)
        if isinstance(spec, StartedPoll):
            return ChangeState(run=run, look=spec)
        if not needs_source(planner_of(spec.driver), request):
            return self._plan(poll)
        found = poll_source(services, spec, request, run, poll, self._keep_answers, self._machines)
        if isinstance(found, StartedPoll):
            return ChangeState(run=run, look=found)
        if poll and poll.search:
            found = found.model_copy(update={"left_out": poll.search.gone})
        if found.target:
            services.leases.release(run.cluster_id, run.run_id)  # the merge needs it
        self.source, self._request = found, request_for(request, found)
        return self.advance(Stage.MERGING, None)

    def _keep_answers(self, observed: ObservedCluster) -> None:
        self.answers = answers_to_keep(observed)

    def _observe(
        self, spec: ClusterSpec, poll: StartedPoll | None, backup: ChosenBackup | None
    ) -> StartedPoll | ObservedCluster:
        services, answers = self._services, self.answers
        self.answers = None  # no later stage needs them
        if answers and self.source and can_plan_with(answers, self.source, services.clock()):
            return with_stored_facts(services, spec, observed_in(answers, backup))
        return observe_for_plan(services, spec, self._request, self._run.run_id, poll, backup, found=self._machines)

    def _await_merge(self, poll: StartedPoll | None) -> ChangeState | None:
        """Return the state while a point is being merged. Later stages call this to learn the resulting backup."""
        if self.source and self.source.may_continue:
            return self._continue_backup(self.source, poll)
        if self._request.target is None:
            return None
        merged: MergedPoint | StartedPoll
        if self.replayed:
            merged = self.replayed
        elif poll.wal_point if poll else prefers_wal(self._services, self._request):
            try:
                merged = self._poll_wal_point(poll)
            except (PermanentError, RefusedError) as error:
                if error.code not in (*NO_POINT, "deletion_unknown") or needs_wal(self._services, self._request):
                    raise
                self._services.leases.release(self._run.cluster_id, self._run.run_id)  # the merge needs it
                merged = poll_merge(self._services, self._request, self._request.target, self._run, None)
        else:
            merged = poll_merge(self._services, self._request, self._request.target, self._run, poll)
        if isinstance(merged, StartedPoll):
            return ChangeState(run=self._run, look=merged)
        self._merged, self._request = merged, self._request.model_copy(update={"backup": merged.backup_id})
        return None

    def _poll_wal_point(self, poll: StartedPoll | None) -> MergedPoint | StartedPoll:
        spec = self._open(poll, MERGING)
        if isinstance(spec, StartedPoll):
            return spec
        if silent := tuple(each.endpoint for each in untrusted_failures(self._machines)):
            spec = without_nodes(spec, silent)
        merged = WalPointJob(self._services, spec, self._request, self._run).poll(poll)
        self.replayed = merged if isinstance(merged, MergedPoint) else None
        return merged

    def _continue_backup(self, source: RestoreSource, poll: StartedPoll | None) -> ChangeState | None:
        """Return the state while the chosen backup is being continued up to the deletion of all keys."""
        try:
            merged = self._poll_wal_point(poll)
        except PermanentError as error:
            if error.code not in NO_POINT:
                raise
            self.source = not_continued(source, self._request, error)
            return None
        if isinstance(merged, StartedPoll):
            return ChangeState(run=self._run, look=merged)
        reached = backup_revision(self._services.reader, self._request.cluster, source.backup or "")
        self.source = continued(source, merged, reached)
        self._request = request_for(self._request, self.source)
        return None

    def _plan(self, poll: StartedPoll | None) -> ChangeState:
        services, request, run = self._services, self._request, self._run
        now = services.clock()
        spec = self._open(poll)
        if isinstance(spec, StartedPoll):
            return ChangeState(run=run, look=spec)
        if request.rancher:
            by_rancher = poll_rancher_plan(services, spec, request, request.rancher, run, poll)
            if isinstance(by_rancher, StartedPoll):
                return ChangeState(run=run, look=by_rancher)
            raise_if_refused(by_rancher.plan.findings)
            return back_up_first(services, spec, request, run, by_rancher.plan, by_rancher.emergency)
        backup = backup_for(services, spec, request)
        if backup and self._merged:
            # The notes and next changes belong to this target, not to the first one with this revision.
            backup = replace(backup, point=self._merged.point)
        if backup and backup.point and self.replayed:
            backup = replace(backup, on_current_timeline=True)
        if isinstance(request.task, RestoreObjects):
            planned = poll_object_plan(services, spec, request, request.task.objects, backup, run, poll)
            if isinstance(planned, StartedPoll):
                return ChangeState(run=run, look=planned)
            raise_if_refused(planned.findings)
            return ready_for_approval(services, run, _with_point(planned, backup, request))
        observed = self._observe(spec, poll, backup)
        if isinstance(observed, StartedPoll):
            return ChangeState(run=run, look=observed)
        return _plan_on_nodes(services, spec, request, run, observed, backup, self.source, now, self._machines)

    def _copy_files(self, poll: StartedPoll) -> ChangeState:
        spec = _open_run(self._services, self._request, self._run, poll, BACKING_UP_FIRST)
        return poll_stopped_data(self._services, spec, self._request, self._run, poll.copies, poll.saving)

    def _back_up(self, poll: StartedPoll, backup: BackupState) -> ChangeState:
        spec = _open_run(self._services, self._request, self._run, poll, BACKING_UP_FIRST)
        return poll_emergency_backup(self._services, spec, self._request, self._run, poll, backup)


def _open_run(
    services: Services, request: ChangeRequest, run: ChangeRun, poll: StartedPoll | None, step: str = PLANNING
) -> ClusterSpec:
    """Take the lease, make sure that the run has a record, and return its spec."""
    if poll is None:
        initial_spec = lease_cluster(services, run.cluster_id, run.run_id, LEASE_DURATION)
        first_record = record_of(run, initial_spec.model_dump_json())
    else:
        if poll.search is None and poll.wal_point is None:  # which lend the lease to their verifications
            take_lease(services, run.cluster_id, run.run_id, LEASE_DURATION)
        first_record = record_of(run)
    services.runs.open(first_record)  # keeps an existing record
    record = services.runs.get(run.cluster_id, run.run_id)
    require_ownership(services, run, record)
    if poll is None and (record.job, record.backup_id) != (run.job, run.backup_id):  # it predates the choice or merge
        machines = {"spec": record.spec} if record.spec and initial_spec.transport.open_tags else {}
        record = first_record.model_copy(update={"bound": record.bound, "direction": record.direction, **machines})
        services.runs.reopen(record, was=record)
    spec = spec_of_run(services, run, record)
    if poll is None or poll.search is None:  # the search reports its own steps
        services.runs.progress(spec.id, run.run_id, Progress(phase="Started", step=step))
    require_spec_allows(spec, request)
    return spec


def _plan_on_nodes(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    observed: ObservedCluster,
    backup: ChosenBackup | None,
    source: RestoreSource | None,
    now: datetime,
    machines: Pending | None,
) -> ChangeState:
    """Check and plan a job that runs on the nodes, and begin its emergency backup."""
    if returned := returned_nodes(source, observed.reported_surveys):
        raise RefusedError(
            PLAN_OUTDATED,
            f"{', '.join(returned)} came back while the source was being chosen, and may have newer data",
            hint=f"Start the restore again: {advised_restore(spec.id)}",
        )
    lost, source = with_remainder(services, spec, request, observed, backup, source)
    scope, request, backup = with_scope(services, spec, request, observed, backup, source)
    emergency_backup = plan_emergency_backup(services, spec, request, observed, run)
    findings = findings_of(scope, observed, backup, request, emergency_backup, now, lost)
    findings += tuple(left_out_machines(machines))
    raise_if_refused(findings)
    plan = plan_of(scope, observed, backup, request, run, emergency_backup, findings, now)
    plan = plan.model_copy(update={"source": backup.source if backup else source, "lost": lost})
    if source and source.saved and all(is_saved_in(source, each.status.revision) for each in observed.etcds):
        return back_up_first(services, spec, request, run, with_saved_data(plan, source.saved), None, now)
    if rewinds_data(plan) and (stopped := data_to_save(planner_of(spec.driver), observed, plan)):
        next_backup = emergency_backup if isinstance(emergency_backup, BackupPlan) else None
        copies = begin_copies(services, spec, run, observed, stopped, plan, next_backup)
        return poll_stopped_data(services, spec, request, run, copies, None)
    return back_up_first(services, spec, request, run, plan, emergency_backup, now)


def findings_of(
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup | None,
    request: ChangeRequest,
    emergency_backup: BackupPlan | EndpointFailure | None,
    now: datetime,
    lost: Remainder | None = None,
) -> tuple[Finding, ...]:
    """Return the findings of a run or dry run, refusals first."""
    emergency_id = emergency_backup.backup_id if isinstance(emergency_backup, BackupPlan) else None
    failure = emergency_backup if isinstance(emergency_backup, EndpointFailure) else None
    driver_findings = planner_of(spec.driver).findings(spec, observed, backup, request, now)
    driver_findings = with_lost_data(driver_findings, observed, backup, request, now)
    driver_findings = with_outage_cause(driver_findings, observed, request)
    obstacles = override_and_sort(request.allow, check_repairs(observed, request))
    data_loss = (
        (*written_since(observed, backup, lost), *observed.candidates)
        if isinstance(request.task, RestoreBackup)
        else ()
    )
    emergency_notes = (
        emergency_findings(observed, emergency_id, failure, request.allow) if changes_etcd(request) else ()
    )
    if backup and isinstance(request.task, RestoreBackup):
        data_loss += (*left_out_findings(backup.source), *newer_data_findings(spec.id, observed, backup))
        data_loss += (*divergence_findings(backup.source), *corruption_warnings(backup.manifest))
        quota = check_quota(observed, backup, request.mode, reclaims=planner_of(spec.driver).reclaims_space)
        obstacles += override_and_sort(request.allow, quota)
    comparison = _comparison(spec, observed, backup, request)
    can_move = planner_of(spec.driver).moves_hosts
    differences = (
        override_and_sort(request.allow, check_comparison(comparison, can_move=can_move)) if comparison else ()
    )
    return override_and_sort((), (*driver_findings, *obstacles, *differences, *emergency_notes, *data_loss))


def _comparison(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup | None, request: ChangeRequest
) -> ClusterComparison | None:
    planner = planner_of(spec.driver)
    if backup is None or not observed.surveys or not planner.is_supported_restore(request):
        return None
    return planner.compare(spec, observed, backup, request.mode)


def plan_of(
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup | None,
    request: ChangeRequest,
    run: ChangeRun,
    emergency_backup: BackupPlan | EndpointFailure | None,
    findings: tuple[Finding, ...],
    now: datetime,
) -> RestorePlan:
    plan = planner_of(spec.driver).plan(
        spec,
        observed,
        backup,
        request,
        run_id=run.run_id,
        emergency=emergency_backup.backup_id if isinstance(emergency_backup, BackupPlan) else None,
        findings=findings,
        now=now,
    )
    if backup and backup.point and not any(step.grant == "snapshot" for step in plan.steps):
        raise RefusedError(
            "mode_unsupported",
            f"{spec.id} is restored from its vendor's own archive, which cannot hold a point in time",
            hint=f"Restore a backup, and then the point's objects: holdfast object restore {spec.id} --at TIME -A",
        )
    assumes = assumptions_of(observed, plan, backup) if changes_etcd(request) else None
    comparison = _comparison(spec, observed, backup, request)
    plan = plan.model_copy(update={"requested_by": request.requested_by, "assumes": assumes, "comparison": comparison})
    return _with_point(with_preparation(plan), backup, request) if isinstance(request.task, RestoreBackup) else plan


def _with_point(plan: RestorePlan, backup: ChosenBackup | None, request: ChangeRequest) -> RestorePlan:
    """Add the point, which the approval then covers, and the notes about the log."""
    if backup is None or not (backup.point or backup.notes):
        return plan
    notes = () if plan.objects and backup.unmerged else backup.notes  # its dry run merges the point
    plan = plan.model_copy(update={"point": backup.point, "findings": (*plan.findings, *notes)})
    if backup.unmerged:
        unknown = dict.fromkeys(("hash_kv", "compact_revision", "raised"))
        return plan.model_copy(update={"unmerged": request.target, "counts": {}, "snapshot_key": "", **unknown})
    return plan


def preview(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run_id: str,
    *,
    wait: Callable[[StartedPoll], None],
    allow_parts: bool = True,
    reads_snapshots: bool = True,
) -> RestorePlan:
    """Plan a dry run, polling until every node has responded or timed out.

    This acquires no lease, takes no backup and stores nothing. Refusals are among the plan's findings. If no plan is
    possible, this raises the same errors as `start`. Without `reads_snapshots`, the plan cannot say what it undoes.
    """
    require_spec_allows(spec, request)
    if request.target is None:  # which may wait for a capture or a merge
        services = with_catalog_listed_once(services, spec.id)
    found = None
    if not request.objects:
        spec, found = survey_for_change(request).run(
            services, spec, lambda nodes: wait(StartedPoll(wait_s=nodes.wait_s, since=nodes.since, nodes=nodes))
        )
    plan = _preview(
        services, spec, request, run_id, found, wait=wait, allow_parts=allow_parts, reads_snapshots=reads_snapshots
    )
    return with_machines(services, spec, plan)


def _preview(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run_id: str,
    found: Pending | None,
    *,
    wait: Callable[[StartedPoll], None],
    allow_parts: bool,
    reads_snapshots: bool,
) -> RestorePlan:
    now = services.clock()
    if request.rancher:
        poll_plan = partial(poll_rancher_plan, services, spec, request, request.rancher, _new_run(request, run_id, now))
        by_rancher = _poll_to_end(poll_plan, wait)
        return add_undoes(services, spec, request, by_rancher.plan, is_preview=True)

    def sleep(seconds: float) -> None:
        wait(StartedPoll(wait_s=round(seconds), since=now, merging=True))

    source, seen = None, None
    if not request.objects and needs_source(planner_of(spec.driver), request):
        seen = _poll_to_end(partial(observe_for_source, services, spec, run_id, found=found), wait)
        source = preview_source(services, spec, request, seen)
        source = preview_divergence(services, spec, source, seen, reads_snapshots=reads_snapshots)
        request = request_for(request, source)
    if needs_wal(services, request) and not reads_snapshots:
        raise dry_run_error(spec.id)
    backup: ChosenBackup | None
    if request.target:
        backup = preview_point(services, request, request.target, sleep, reads_wal=reads_snapshots)
        backup = with_log_facts(services, spec, backup)
        request, now = request.model_copy(update={"backup": backup.manifest.backup_id}), services.clock()
    else:
        backup = backup_for(services, spec, request)
    task = request.task
    if isinstance(task, RestoreObjects):
        plan = plan_objects(
            services, spec, request, task.objects, backup, run_id=run_id, preview=True, allow_parts=allow_parts
        )
        return _with_point(plan, backup, request)
    if seen and source and source.is_own_data:
        observed = with_history(services.reader, spec.id, seen)
    else:
        gone = gone_nodes(seen) if seen else ()
        observed = _poll_to_end(
            partial(observe_for_plan, services, spec, request, run_id, backup=backup, unreachable=gone, found=found),
            wait,
        )
    lost, source = with_remainder(services, spec, request, observed, backup, source)
    spec, request, backup = with_scope(services, spec, request, observed, backup, source)
    run = _new_run(request, run_id, now)
    emergency_backup = plan_emergency_backup(services, spec, request, observed, run)
    findings = findings_of(spec, observed, backup, request, emergency_backup, now, lost)
    findings += tuple(left_out_machines(found))
    if backup and isinstance(task, RestoreBackup) and request.mode in FILE_RESTORING_MODES:
        stored = check_stored_bundles(services, backup.manifest, node_names(spec, observed))
        findings = override_and_sort((), (*findings, *stored))
    plan = plan_of(spec, observed, backup, request, run, emergency_backup, findings, now)
    plan = as_prediction(plan.model_copy(update={"source": backup.source if backup else source, "lost": lost}))
    return add_undoes(services, spec, request, plan, is_preview=True, reads_snapshots=reads_snapshots)


def _poll_to_end[T](
    poll_once: Callable[[StartedPoll | None], T | StartedPoll], wait: Callable[[StartedPoll], None]
) -> T:
    result = poll_once(None)
    while isinstance(result, StartedPoll):
        wait(result)
        result = poll_once(result)
    return result


def _new_run(request: ChangeRequest, execution: str, started_at: datetime) -> ChangeRun:
    return ChangeRun.model_validate(
        {
            "run_id": execution,
            "execution": execution,
            "cluster_id": request.cluster,
            "job": request.job,
            "backup_id": request.backup,
            "started_at": started_at,
        }
    )
