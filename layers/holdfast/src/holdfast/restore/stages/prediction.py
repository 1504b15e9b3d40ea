"""If the nodes' data was not read, predict from their reports which source a run would choose."""

from holdfast.models.restore import StartedPoll
from holdfast.restore.source.divergence import preview_divergence
from holdfast.restore.source.rules.kept_answers import answers_to_keep
from holdfast.restore.source.source_search import observe_for_source, preview_source
from holdfast.restore.stages.base import Job, Stage, stored
from holdfast.restore.stages.inspection import Inspecting
from holdfast.restore.stages.source import lacks_source


def _predict(job: Job, state: Inspecting | None) -> Inspecting | None:
    services, spec = job.services, job.spec
    seen = job.observed or observe_for_source(services, spec, job.execution, stored(state), job.machines)
    if isinstance(seen, StartedPoll):
        return Inspecting.load(seen)
    job.observed, job.answers = seen, answers_to_keep(seen)
    source = preview_source(services, spec, job.request, seen)
    job.choose(preview_divergence(services, spec, source, seen, reads_snapshots=job.reads_snapshots))
    return None


STAGE = Stage(_predict, lambda job: not job.request.objects and lacks_source(job), Inspecting)
