"""A synchronous query to one host, for interactive commands. It takes no lease."""

from collections.abc import Callable
from datetime import datetime

from holdfast.adapters.transports.base import Transport
from holdfast.models.command import Command, CommandResult
from holdfast.models.node import NodeStep
from holdfast.models.run import Pending
from holdfast.runs.nodes.node_steps import new_step, poll_steps
from holdfast.runs.rules.waiting import next_wait


def query_host(
    transport: Transport,
    host: str,
    command: Command,
    *,
    query_id: str,
    name: str,
    number: int = 1,
    clock: Callable[[], datetime],
    wait: Callable[[Pending], None],
) -> CommandResult:
    """Run a command on a host, calling `wait` between polls.

    Queries with the same `query_id` must differ in `name` or `number`.
    """
    since = clock()
    steps: tuple[NodeStep, ...] = (new_step(host, query_id, name, "list", since, attempt=number),)
    while True:
        now = clock()
        polled = poll_steps(transport, steps, lambda _host: command, now, wait_for_node=False)
        if host in polled.done:
            return polled.done[host]
        if host in polled.failed:
            raise polled.failed[host]
        steps = tuple(polled.waiting)
        wait(Pending(stage=name, wait_s=next_wait((now - since).total_seconds()), since=since, steps=steps))
