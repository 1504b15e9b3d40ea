"""If the request names no source, save and verify the nodes' data, and choose the newest copy (source_search.py)."""

from dataclasses import dataclass

from holdfast.distributions import planner_of
from holdfast.models.restore import StartedPoll
from holdfast.models.restore_source import SourceSearch
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.kept_answers import answers_to_keep
from holdfast.restore.source.rules.source_plan import needs_source
from holdfast.restore.source.source_search import poll_source
from holdfast.restore.stages.base import Job, Stage, stored
from holdfast.restore.stages.inspection import Inspecting


@dataclass(frozen=True, kw_only=True)
class Searching(Inspecting):
    marks = ("search", *Inspecting.marks)
    search: SourceSearch | None = None


def _search(job: Job, state: Searching | None) -> Searching | None:
    def keep_answers(observed: ObservedCluster) -> None:
        job.answers = answers_to_keep(observed)

    found = poll_source(job.services, job.spec, job.request, job.run, stored(state), keep_answers, job.machines)
    if isinstance(found, StartedPoll):
        return Searching.load(found)
    if found.target:
        job.services.leases.release(job.request.cluster, job.execution)  # the merge needs it
    job.choose(found.model_copy(update={"left_out": state.search.gone}) if state and state.search else found)
    job.has_lease = False  # a verification may have had it
    return None


def may_need_source(job: Job) -> bool:
    """Return whether the source may be open, before the cluster's distribution is known."""
    return job.needs_plan and job.source is None and (job.request.names_no_source or job.request.quorum)


def lacks_source(job: Job) -> bool:
    return may_need_source(job) and needs_source(planner_of(job.spec.driver), job.request)


STAGE = Stage(_search, lacks_source, Searching, writes=True)
