"""Starting a plan's preparation on the nodes, just before the run requests approval.

Nothing waits for its result, and it has no journal records. Its files belong to its step, so they are removed with the
run's other steps if the run ends unapproved (runs/nodes/stop_node_steps.py).
"""

import logging
from contextlib import closing
from datetime import timedelta

from holdfast.adapters.transports.base import Running, connect_in_parallel
from holdfast.errors import HoldfastError
from holdfast.models.cluster import node_transport
from holdfast.models.node import NodeStep
from holdfast.models.restore import ChangeRun, RestorePlan, StartedPoll
from holdfast.restore.execution.steps import step_command
from holdfast.restore.records.run_state import is_ended_or_superseded, load_plan
from holdfast.runs.nodes.node_steps import new_step
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services

# Systems Manager needs a few polls to send a step that has secrets. The request for approval waits at most this long.
MAX_SENDING = timedelta(seconds=10)
_LOG = logging.getLogger(__name__)


def start_preparation(services: Services, run: ChangeRun, plan: RestorePlan) -> StartedPoll | None:
    """Send the preparation, if the plan has one. Return a poll if `poll_preparation` has to finish that."""
    if plan.preparation is None:
        return None
    now, step = services.clock(), plan.preparation
    steps = tuple(new_step(each.node, run.run_id, "Approval", step.name, now) for each in step.commands)
    return poll_preparation(services, run, StartedPoll(wait_s=1, since=now, steps=steps, preparing=run))


def poll_preparation(services: Services, run: ChangeRun, poll: StartedPoll) -> StartedPoll | None:
    """Continue to send the preparation. Any error ends the attempt, and is only logged."""
    try:
        unsent = _send(services, run, poll.steps)
    except HoldfastError as error:
        _LOG.warning("warning: %s will download and rebuild after its approval: %s", run.run_id, error)
        unsent = ()
    is_in_time = timedelta() <= services.clock() - poll.since < MAX_SENDING
    return poll.model_copy(update={"steps": unsent}) if unsent and is_in_time else None


def _send(services: Services, run: ChangeRun, steps: tuple[NodeStep, ...]) -> tuple[NodeStep, ...]:
    """Return the steps that are not sent yet. The first failure ends this: a restore waits for its slowest node."""
    record = services.runs.get(run.cluster_id, run.run_id)
    plan, nodes = load_plan(services, run, record), node_transport(spec_of_run(services, run, record).transport)
    if plan.preparation is None or nodes is None:
        return ()
    values = {each.node: each.values for each in plan.preparation.commands}
    unsent = []
    with closing(services.nodes(nodes)) as transport:
        connect_in_parallel(transport, [step.node for step in steps])
        for step in steps:
            command = step_command(services, plan, plan.preparation, step.node, values[step.node])
            result = transport.run(step.node, step.key, command, step.handle)
            if isinstance(result, Running) and not result.is_sent:
                unsent.append(step.model_copy(update={"handle": result.handle}))
        # A function outlives its stopped execution, so the run's steps may have been cancelled before these were sent.
        if is_ended_or_superseded(services, run):
            for step in steps:
                transport.cancel(step.node, step.key)
            return ()
    return tuple(unsent)
