"""The Started state: inspect the cluster and the backup, plan or refuse the run, and take the emergency backup."""

from collections.abc import Callable
from datetime import datetime
from typing import Any

from holdfast.catalogue.listed_once import with_catalog_listed_once
from holdfast.errors import HoldfastError
from holdfast.models.change_tasks import AbortRun, ResumeRun
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import refuse
from holdfast.models.restore import ChangeRequest, ChangeState, RestorePlan, StartedPoll
from holdfast.restore.approvals.console import resolved_request
from holdfast.restore.inspection.acceptance import require_spec_allows
from holdfast.restore.records.lost_record import rebuilt_record
from holdfast.restore.records.run_state import resume_or_abort
from holdfast.restore.stages import (
    backup,
    consequences,
    emergency_backup,
    inspection,
    lease,
    log_point,
    machine_names,
    node_plan,
    object_plan,
    prediction,
    preparation,
    rancher_plan,
    source,
    stopped_data,
    stored_plan,
    surveys,
    tagged_machines,
    wal_point,
)
from holdfast.restore.stages.base import DryRun, Job, Stage
from holdfast.restore.stages.runner import run_stages
from holdfast.runs.services import Services

# Each stage says when it applies. A dry run leaves out those that write.
STAGES: tuple[Stage[Any], ...] = (
    # What to restore.
    lease.FOR_THE_SOURCE,
    tagged_machines.STAGE,
    source.STAGE,
    prediction.STAGE,
    wal_point.STAGE,
    log_point.STAGE,
    # The plan. A merge or verification has had the lease meanwhile.
    lease.FOR_THE_PLAN,
    tagged_machines.STAGE,
    backup.STAGE,
    rancher_plan.STAGE,
    object_plan.STAGE,
    inspection.STAGE,
    node_plan.STAGE,
    surveys.STAGE,
    # Save what the restore replaces.
    stopped_data.STAGE,
    emergency_backup.STAGE,
    # Get ready for the approval.
    consequences.STAGE,
    machine_names.STAGE,
    stored_plan.STAGE,
    preparation.STAGE,
)
# These decide whether a restore is refused. The diagnosis runs them for the restore that it advises.
PLANNING_STAGES = STAGES[: STAGES.index(node_plan.STAGE) + 1]


def start(
    services: Services, request: ChangeRequest, execution: str, started_at: datetime, poll: StartedPoll | None
) -> ChangeState:
    """Poll once. The plan is stored last, after all checks and the emergency backup.

    Raises RefusedError with the code of the first failed check, before anything is changed.
    """
    if isinstance(request.task, ResumeRun | AbortRun):
        return resume_or_abort(services, request, execution, rebuilt_record(services, request, execution))
    if not (poll and poll.preparing):
        request = resolved_request(services, request, execution, poll)
    job = Job(with_catalog_listed_once(services, request.cluster), request, execution, started_at)
    if poll:
        job.resume(poll)
    waiting = run_stages(STAGES, job)
    return ChangeState(run=job.run, poll=waiting)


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
    now, dry_run = services.clock(), DryRun(wait, allow_parts, reads_snapshots)
    job = Job(services, request, run_id, now, dry_run, known_spec=spec, planned_at=now)
    replaced = services.folder.replacement(spec.id) if services.folder else None
    try:
        run_stages(STAGES, job)
    except HoldfastError as error:
        if replaced:  # the error's own hint would lead to a restore
            raise replaced from error
        raise
    if replaced is None:
        return job.plan
    first = refuse(replaced.code, replaced.message, replaced.hint)
    return job.plan.model_copy(update={"findings": (first, *job.plan.findings)})
