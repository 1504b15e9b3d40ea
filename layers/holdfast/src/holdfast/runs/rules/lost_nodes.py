"""Track nodes that stop responding during a restore, and decide how long to wait for them.

`restore status` reports an unresponsive node within 30 seconds, or five minutes with `ssm`. The run gives up on it
after ten minutes.
"""

from collections.abc import Iterable, Mapping
from datetime import timedelta

from holdfast.models.node import NodeStep
from holdfast.models.run import UnreachableNode

# Long enough for a node to reboot. A longer outage fails the step.
UNREACHABLE_TIMEOUT = timedelta(minutes=10)
_MINUTE = timedelta(minutes=1)


def unreachable_nodes(steps: Iterable[NodeStep]) -> dict[str, UnreachableNode]:
    """Return the nodes that the last attempt could not reach."""
    return {
        step.node: UnreachableNode(since=step.away_since, until=step.away_since + UNREACHABLE_TIMEOUT)
        for step in steps
        if step.away_since
    }


def describe_unreachable(nodes: Mapping[str, UnreachableNode]) -> tuple[str, ...]:
    """Describe each unreachable node, with its deadline rounded up to the minute."""
    return tuple(
        f"{node} has not responded since {each.since:%H:%M:%S}; "
        f"giving up at {each.until + _MINUTE - timedelta(microseconds=1):%H:%M} UTC"
        for node, each in sorted(nodes.items())
    )
