"""A repair, and the commands that several subjects' repairs share."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from holdfast.models.health import Cause, CureCommand, Effects
from holdfast.planning.outages.subjects.running import ProcessFacts

type RepairTable[N] = Mapping[Cause, Callable[[Sequence[N]], Repair]]


@dataclass(frozen=True)
class Repair:
    """`advice` holds for everyone. It ends with `with_stack` or with `without_stack`."""

    advice: str
    commands: tuple[CureCommand, ...] = ()
    with_stack: str = ""
    without_stack: str = ""


def in_turn[N: ProcessFacts](advice: str, nodes: Sequence[N], lines_of: Callable[[N], Iterable[str]]) -> Repair:
    """Return a repair that restarts etcd or the API server. While they still serve, it covers only one node."""
    serving = [node for node in nodes if node.api == "up" or (node.status and node.status.leader_id != "0")]
    if len(nodes) == 1 or not serving or nodes[0].observed.lost_data:
        return Repair(advice, on_nodes(nodes, lines_of))
    first = [node for node in nodes if node not in serving] or serving[:1]
    advice += " Take one node at a time: once it is ready again, rerun this diagnosis for the next."
    return Repair(advice, on_nodes(first, lines_of))


def on_nodes[N: ProcessFacts](nodes: Sequence[N], lines_of: Callable[[N], Iterable[str]]) -> tuple[CureCommand, ...]:
    """Return each node's lines, but those of several nodes only once if they are the same."""
    names: dict[tuple[str, ...], list[str]] = {}
    for node in nodes:
        names.setdefault(tuple(filter(None, lines_of(node))), []).append(node.name)
    return tuple(CureCommand(line=line, nodes=tuple(group)) for lines, group in names.items() for line in lines)


def with_effects(commands: Iterable[CureCommand], effects: Effects) -> tuple[CureCommand, ...]:
    return tuple(each.model_copy(update={"effects": effects}) for each in commands)
