"""Save the data of the members that are stopped, if the plan replaces it and the search for a source has not."""

from dataclasses import dataclass, replace

from holdfast.distributions import planner_of
from holdfast.models.plan import BackupPlan
from holdfast.models.restore_source import NodeCopy, SourceSearch
from holdfast.restore.approvals.rules.gate import rewinds_data
from holdfast.restore.source.node_copies import begin_copies, waiting_plans
from holdfast.restore.source.node_data import is_reading, poll_reading, with_saved_copies
from holdfast.restore.source.rules.remainder import data_to_save
from holdfast.restore.source.rules.source_plan import is_saved_in, with_saved_data
from holdfast.restore.stages.base import Job, Stage, Waiting


@dataclass(frozen=True, kw_only=True)
class Saving(Waiting):
    """`copies` are the uploads as they began, and `saving` is how far they have got."""

    marks = ("copies",)
    copies: tuple[NodeCopy, ...]
    saving: SourceSearch | None = None


def _save(job: Job, state: Saving | None) -> Saving | None:
    state = state or _begin(job)
    if state is None:
        return None
    files, logs = (tuple(each for each in state.copies if each.is_log == is_log) for is_log in (False, True))
    saving = state.saving or SourceSearch(copies=files, logs=logs)
    if is_reading(saving):  # the state is saved before any copy is sealed, so that no retry uploads it again
        saving, wait_s = poll_reading(job.services, job.spec, job.run, saving)
        return replace(state, wait_s=wait_s, saving=saving)
    plan, job.emergency = waiting_plans(job.services, job.run, state.copies[0])
    job.known_plan = with_saved_copies(job.services, job.run, plan, saving)
    return None


def _begin(job: Job) -> Saving | None:
    source, observed = job.source, job.observed
    if observed is None:
        return None
    revisions = [each.status.revision for each in observed.etcds]
    has_other_data = bool(source and source.folder and revisions)  # the running members' data is not in that folder
    if source and source.saved and not has_other_data and all(is_saved_in(source, each) for each in revisions):
        job.known_plan, job.emergency = with_saved_data(job.plan, source.saved), None
        return None
    stopped = data_to_save(planner_of(job.spec.driver), observed, job.plan) if rewinds_data(job.plan) else ()
    if not stopped:
        return None
    next_backup = job.emergency if isinstance(job.emergency, BackupPlan) else None
    copies = begin_copies(job.services, job.spec, job.run, observed, stopped, job.plan, next_backup)
    return Saving(wait_s=0, since=job.started_at, copies=copies)


STAGE = Stage(_save, waits_in=Saving, writes=True)
