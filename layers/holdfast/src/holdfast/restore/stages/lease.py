"""Take the cluster's lease, make sure that the run has a record, and read the run's copy of the cluster's spec."""

from holdfast.models.run import Progress
from holdfast.restore.inspection.acceptance import require_spec_allows
from holdfast.restore.records.run_state import LEASE_DURATION, record_of, require_ownership
from holdfast.restore.records.started_stage import BACKING_UP_FIRST, PLANNING
from holdfast.restore.source.point import MERGING
from holdfast.restore.stages.base import Job, Stage, Waiting
from holdfast.restore.stages.source import may_need_source
from holdfast.restore.stages.wal_point import needs_replay
from holdfast.runs.leases import lease_cluster, take_lease
from holdfast.runs.run_spec import spec_of_run


def _take(job: Job, _: Waiting | None) -> None:
    services, run, poll = job.services, job.run, job.poll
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
    job.known_spec, job.has_lease = spec_of_run(services, run, record), True
    if poll is None or poll.search is None:  # the search reports its own steps
        services.runs.progress(run.cluster_id, run.run_id, Progress(phase="Started", step=_step(job)))
    require_spec_allows(job.spec, job.request)


def _step(job: Job) -> str:
    if not job.needs_plan:
        return BACKING_UP_FIRST
    return MERGING if job.request.target and job.point is None else PLANNING


FOR_THE_SOURCE = Stage(_take, lambda job: may_need_source(job) or needs_replay(job), writes=True, repeats=True)
FOR_THE_PLAN = Stage(_take, lambda job: not (job.has_lease or job.is_stored), writes=True, repeats=True)
