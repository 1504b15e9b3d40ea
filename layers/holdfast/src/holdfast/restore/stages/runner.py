"""Execute a list of stages. This is the only place that polls them."""

from collections.abc import Sequence
from typing import Any

from holdfast.models.restore import StartedPoll
from holdfast.restore.stages.base import Job, Stage


def run_stages(stages: Sequence[Stage[Any]], job: Job) -> StartedPoll | None:
    """Return the poll with which to call again, or None after the last stage. A dry run waits, and returns None."""
    for stage in stages:
        if (stage.writes and job.dry_run) or not stage.applies(job):
            continue
        state = stage.state_in(job.poll)
        if job.poll and state is None and not stage.repeats:
            continue  # it ended in an earlier call
        was_waiting = state is not None
        while state := stage.advance(job, state):
            if job.dry_run is None:
                return _with_results(state.stored(), job)
            job.dry_run.wait(state.stored())
        if was_waiting:
            job.poll = None
    return None


def _with_results(poll: StartedPoll, job: Job) -> StartedPoll:
    """Add what the stages that have ended pass on to the next call."""
    machines = job.machines
    if machines and not machines.tagged:  # a finished survey's reports would be outdated by then
        machines = machines.model_copy(update={"surveys": (), "etcds": ()})
    signer = job.request.requested_by if job.request.proof else ""  # the proof may expire before the last poll
    results = {"source": job.source, "answers": job.answers, "merged": job.replayed, "machines": machines}
    return poll.model_copy(update=results | {"requested_by": signer})
