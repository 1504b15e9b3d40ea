"""Ask the nodes for their state, unless they reported it a moment ago, when the source was chosen."""

from dataclasses import dataclass, field
from typing import ClassVar

from holdfast.models.comparison import HashProgress
from holdfast.models.etcd import EndpointFailure
from holdfast.models.node import NodeStep
from holdfast.models.restore import RestoreFacts, StartedPoll
from holdfast.models.run import Pending
from holdfast.restore.inspection.observe import observed_in
from holdfast.restore.plan.plan_inputs import observe_for_plan, with_stored_facts
from holdfast.restore.plan.rules.restore_scope import gone_nodes
from holdfast.restore.records.history import with_history
from holdfast.restore.source.rules.kept_answers import can_plan_with
from holdfast.restore.stages.base import Job, Stage, Waiting, stored


@dataclass(frozen=True, kw_only=True)
class Inspecting(Waiting):
    """`nodes` is the running survey. The `steps` that follow it report `facts`, or end as `failures`."""

    marks: ClassVar[tuple[str, ...]] = ("nodes", "survey_results")
    nodes: Pending | None = None
    survey_results: Pending | None = None
    steps: tuple[NodeStep, ...] = ()
    facts: dict[str, RestoreFacts] = field(default_factory=dict)
    failures: tuple[EndpointFailure, ...] = ()
    hashing: HashProgress | None = None


def _inspect(job: Job, state: Inspecting | None) -> Inspecting | None:
    services, spec, seen = job.services, job.spec, job.observed
    answers, job.answers = job.answers, None  # no later stage needs them
    if seen and job.source and job.source.is_own_data:
        job.observed = with_history(services.reader, spec.id, seen)
        return None
    is_diagnosis = bool(job.dry_run and job.dry_run.is_diagnosis)
    answers = seen.answers if seen and is_diagnosis else answers
    if answers and (is_diagnosis or (job.source and can_plan_with(answers, job.source, services.clock()))):
        job.observed = with_stored_facts(services, spec, observed_in(answers, job.backup))
        return None
    gone = gone_nodes(seen) if seen else ()
    found = observe_for_plan(services, spec, job.request, job.execution, stored(state), job.backup, gone, job.machines)
    if isinstance(found, StartedPoll):
        return Inspecting.load(found)
    job.observed = found
    return None


STAGE = Stage(_inspect, lambda job: job.needs_plan, Inspecting)
