"""Name the machines that were found by their tags, and warn if other cluster ids lead to the same ones."""

from holdfast.catalogue.last_plan import shared_nodes
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import warn
from holdfast.models.restore import RestorePlan
from holdfast.restore.stages.base import Job, Stage, Waiting
from holdfast.runs.services import Services


def with_machines(services: Services, spec: ClusterSpec, plan: RestorePlan) -> RestorePlan:
    if spec.transport.machine_tags:
        # Nothing but the approval vouches for a blank machine, so it must not download the snapshot before.
        preparation = plan.preparation if plan.mode == "etcd" else None
        plan = plan.model_copy(update={"instances": spec.transport.instances, "preparation": preparation})
    hint = f"Check that its file names the right nodes: holdfast cluster show {spec.id}"
    shared = shared_nodes(services, services.clusters.readable()[0]).warnings(spec)
    return plan.model_copy(
        update={"findings": (*plan.findings, *(warn("nodes_shared", each, hint) for each in shared))}
    )


def _name(job: Job, _: Waiting | None) -> None:
    job.known_plan = with_machines(job.services, job.spec, job.plan)


STAGE = Stage(_name)
