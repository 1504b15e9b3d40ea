"""Check and plan a job that runs on the nodes: the distribution's planner, and the safeguards that all of them get."""

from dataclasses import replace
from datetime import datetime

from holdfast.backup.preflight.machines import left_out_machines
from holdfast.catalogue.rules.backup_doubts import corruption_warnings
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.advised_restore import advised_restore
from holdfast.distributions import planner_of
from holdfast.errors import RefusedError
from holdfast.models.change_tasks import RestoreBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import Remainder
from holdfast.models.differences import ClusterComparison
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan, Finding
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.restore.approvals.rules.gate import assumptions_of
from holdfast.restore.approvals.rules.preparation import with_preparation
from holdfast.restore.diagnosis.rules.plan_findings import check_repairs, with_outage_cause
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.execution.rules.restore_quota import check_quota
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.inspection.workers import observe_workers
from holdfast.restore.outcomes.rules.restore_advice import PLAN_OUTDATED
from holdfast.restore.plan.plan_inputs import (
    changes_etcd,
    plan_emergency_backup,
    with_remainder,
    with_scope,
)
from holdfast.restore.plan.rules.checks.lost_data import with_lost_data
from holdfast.restore.plan.rules.checks.restore_findings import emergency_findings, override_and_sort
from holdfast.restore.plan.rules.checks.worker_findings import check_serving_elsewhere
from holdfast.restore.plan.rules.hosts.differences import check_comparison
from holdfast.restore.plan.rules.hosts.member_move import new_machine_for
from holdfast.restore.plan.rules.restore_scope import (
    left_out_findings,
    returned_nodes,
)
from holdfast.restore.plan.stored_bundles import check_stored_bundles
from holdfast.restore.source.rules.restore_loss import written_since
from holdfast.restore.source.rules.rivals import divergence_findings
from holdfast.restore.source.rules.source_plan import (
    as_prediction,
    newer_data_findings,
)
from holdfast.restore.stages.base import Job, Stage, Waiting


def _plan(job: Job, _: Waiting | None) -> None:
    services, spec, observed = job.services, job.spec, job.observed
    if observed is None:
        return
    if returned := returned_nodes(job.source, observed.reported_surveys):
        raise RefusedError(
            PLAN_OUTDATED,
            f"{', '.join(returned)} came back while the source was being chosen, and may have newer data",
            hint=f"Start the restore again: {advised_restore(spec.id)}",
        )
    if job.request.replace and planner_of(spec.driver).moves_hosts:
        node = new_machine_for(observed, node_names(spec, observed), job.request.replace)
        job.request = job.request.model_copy(update={"replace": node})
    run = job.run
    lost, source = with_remainder(services, spec, job.request, observed, job.backup, job.source)
    scope, job.request, backup = with_scope(services, spec, job.request, observed, job.backup, source)
    request = job.request
    if not (job.dry_run and job.dry_run.is_diagnosis):
        observed = replace(observed, workers=observe_workers(services, spec, request, backup, run.run_id, observed))
    job.emergency = plan_emergency_backup(services, spec, request, observed, run)
    findings = findings_of(scope, observed, backup, request, job.emergency, job.now, lost)
    findings += tuple(left_out_machines(job.machines))
    restores_files = isinstance(request.task, RestoreBackup) and request.mode in FILE_RESTORING_MODES
    # On AWS, the functions' roles may not.
    may_list = not job.dry_run.is_diagnosis if job.dry_run else services.folder is not None
    if backup and restores_files and may_list:
        stored = check_stored_bundles(services, backup.manifest, node_names(scope, observed))
        findings = override_and_sort((), (*findings, *stored))
    job.refuse(findings)
    plan = plan_of(scope, observed, backup, request, run, job.emergency, findings, job.now)
    plan = plan.model_copy(update={"source": backup.source if backup else source, "lost": lost})
    job.known_plan = as_prediction(plan) if job.dry_run else plan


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
    obstacles = override_and_sort(
        request.allow, (*check_repairs(observed, request), *check_serving_elsewhere(observed))
    )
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
    return with_point(with_preparation(plan), backup, request) if isinstance(request.task, RestoreBackup) else plan


def with_point(plan: RestorePlan, backup: ChosenBackup | None, request: ChangeRequest) -> RestorePlan:
    """Add the point, which the approval then covers, and the notes about the log."""
    if backup is None or not (backup.point or backup.notes):
        return plan
    notes = () if plan.objects and backup.unmerged else backup.notes  # its dry run merges the point
    plan = plan.model_copy(update={"point": backup.point, "findings": (*plan.findings, *notes)})
    if backup.unmerged:
        unknown = dict.fromkeys(("hash_kv", "compact_revision", "raised"))
        return plan.model_copy(update={"unmerged": request.target, "counts": {}, "snapshot_key": "", **unknown})
    return plan


STAGE = Stage(_plan, lambda job: job.needs_plan)
