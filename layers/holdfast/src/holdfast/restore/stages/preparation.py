"""Have the nodes of a cluster that is down start to download and rebuild the snapshot."""

from dataclasses import dataclass

from holdfast.models.node import NodeStep
from holdfast.models.restore import ChangeRun
from holdfast.restore.execution.preparation import poll_preparation, start_preparation
from holdfast.restore.stages.base import Job, Stage, Waiting


@dataclass(frozen=True, kw_only=True)
class Preparing(Waiting):
    """`steps` have not been sent yet."""

    marks = ("preparing",)
    preparing: ChangeRun
    steps: tuple[NodeStep, ...]


def _prepare(job: Job, state: Preparing | None) -> Preparing | None:
    if state is None:
        poll = start_preparation(job.services, job.run, job.plan)
    else:
        poll = poll_preparation(job.services, state.preparing, state.stored())
    return Preparing.load(poll) if poll else None


STAGE = Stage(_prepare, waits_in=Preparing, writes=True)
