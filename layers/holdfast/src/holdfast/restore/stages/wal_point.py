"""Build a point from a member's write-ahead log: the one that the request names, or the last before a wipe."""

from dataclasses import dataclass

from holdfast.backup.preflight.machines import untrusted_failures
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.restore import StartedPoll
from holdfast.models.restore_source import WalPoint
from holdfast.restore.plan.rules.restore_scope import without_nodes
from holdfast.restore.records.history import backup_revision
from holdfast.restore.source.rules.wal_points import continued, not_continued
from holdfast.restore.source.wal_point import NO_POINT, WalPointJob, needs_wal, prefers_wal
from holdfast.restore.stages.base import Job, Stage, stored
from holdfast.restore.stages.inspection import Inspecting


@dataclass(frozen=True, kw_only=True)
class Replaying(Inspecting):
    marks = ("wal_point",)
    wal_point: WalPoint | None = None
    merging: bool = True


def _replay(job: Job, state: Replaying | None) -> Replaying | None:
    services, spec = job.services, job.spec
    source = job.source if job.source and job.source.may_continue else None
    job.has_lease = False  # the verification takes it
    if silent := tuple(each.endpoint for each in untrusted_failures(job.machines)):
        spec = without_nodes(spec, silent)
    try:
        merged = WalPointJob(services, spec, job.request, job.run).poll(stored(state))
    except (PermanentError, RefusedError) as error:
        if source and isinstance(error, PermanentError) and error.code in NO_POINT:
            job.source = not_continued(source, job.request, error)
            return None
        if source or error.code not in (*NO_POINT, "deletion_unknown") or needs_wal(services, job.request):
            raise
        services.leases.release(spec.id, job.execution)  # the continuous log may have the point, and its merge needs it
        return None
    if isinstance(merged, StartedPoll):
        return Replaying.load(merged)
    job.replayed = merged
    if source:
        job.choose(continued(source, merged, backup_revision(services.reader, spec.id, source.backup or "")))
    return None


def needs_replay(job: Job) -> bool:
    if job.poll or job.replayed:
        return bool(job.poll and job.poll.wal_point)
    if job.source and job.source.may_continue:
        return True
    return job.request.target is not None and prefers_wal(job.services, job.request)


STAGE = Stage(_replay, needs_replay, Replaying, writes=True)
