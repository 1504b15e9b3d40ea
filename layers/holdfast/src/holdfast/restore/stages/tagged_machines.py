"""Find the machines of a cluster that lists tags in place of nodes."""

from dataclasses import dataclass

from holdfast.backup.preflight.machines import survey_for_change
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.silence import diagnosing_silence
from holdfast.restore.stages.base import Job, Stage, Waiting
from holdfast.runs.run_spec import keep_spec


@dataclass(frozen=True, kw_only=True)
class Surveying(Waiting):
    """The survey itself is `Job.machines`. `merging` keeps the next call from requesting a finished merge again."""

    merging: bool = False
    nodes: Pending | None = None  # only a dry run shows them


def _find(job: Job, _: Surveying | None) -> Surveying | None:
    survey = diagnosing_silence(survey_for_change(job.request), job.services, job.spec)
    spec = job.spec if job.dry_run else job.spec.without_instances()
    spec, job.machines = survey.poll(job.services, spec, job.execution, job.machines)
    if job.machines and job.machines.tagged:
        nodes = job.machines if job.dry_run else None
        return Surveying(wait_s=job.machines.wait_s, since=job.started_at, merging=bool(job.point), nodes=nodes)
    job.known_spec, job.has_machines = spec, True
    if job.dry_run is None:
        keep_spec(job.services, job.run, spec)
    return None


def _applies(job: Job) -> bool:
    """A retried call may find machines in the record, but has lost the verdict on them."""
    if job.request.objects or job.has_machines or not (job.known_spec and job.spec.transport.machine_tags):
        return False
    return job.poll is None if job.machines is None else bool(job.machines.tagged)


STAGE = Stage(_find, _applies, Surveying, repeats=True)
