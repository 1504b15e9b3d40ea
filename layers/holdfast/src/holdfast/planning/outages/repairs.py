"""A repair: commands that fix a node without touching etcd's data. Holdfast prints them, and never runs them.

Each module in subjects/ has the repairs of its own faults.

The commands stop a container only if kubelet and the runtime work, and its files and images are there. On a cluster
that still serves, certificates are renewed one node at a time.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from holdfast.models.health import Cause, CureCommand, Effects

if TYPE_CHECKING:
    from holdfast.planning.outages.node_health import InspectedNode

type Nodes = Sequence[InspectedNode]
type RepairTable = Mapping[Cause, Callable[[Nodes], Repair]]


@dataclass(frozen=True)
class Repair:
    """`advice` holds for everyone. It ends with `with_stack` or with `without_stack`."""

    advice: str
    commands: tuple[CureCommand, ...] = ()
    with_stack: str = ""
    without_stack: str = ""


def in_turn(advice: str, nodes: Nodes, lines_of: Callable[["InspectedNode"], Iterable[str]]) -> Repair:
    """Return a repair that restarts etcd or the API server. While they still serve, it covers only one node."""
    serving = [node for node in nodes if node.api == "up" or (node.status and node.status.leader_id != "0")]
    if len(nodes) == 1 or not serving or nodes[0].observed.lost_data:
        return Repair(advice, on_nodes(nodes, lines_of))
    first = [node for node in nodes if node not in serving] or serving[:1]
    advice += " Take one node at a time: once it is ready again, rerun this diagnosis for the next."
    return Repair(advice, on_nodes(first, lines_of))


def on_nodes(nodes: Nodes, lines_of: Callable[["InspectedNode"], Iterable[str]]) -> tuple[CureCommand, ...]:
    """Return each node's lines, but those of several nodes only once if they are the same."""
    names: dict[tuple[str, ...], list[str]] = {}
    for node in nodes:
        names.setdefault(tuple(filter(None, lines_of(node))), []).append(node.name)
    return tuple(CureCommand(line=line, nodes=tuple(group)) for lines, group in names.items() for line in lines)


def with_effects(commands: Iterable[CureCommand], effects: Effects) -> tuple[CureCommand, ...]:
    return tuple(each.model_copy(update={"effects": effects}) for each in commands)
