"""A repair, and the commands that several subjects' repairs share."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from holdfast.models.health import Cause, CureCommand, Effects, ReadCommand
from holdfast.restore.diagnosis.rules.lines import ReadLine, command_of
from holdfast.restore.diagnosis.rules.subjects.running import ProcessFacts

type RepairTable[N] = Mapping[Cause, Callable[[Sequence[N]], Repair]]

ONE_AT_A_TIME = "Take one node at a time: once it is ready again, rerun this diagnosis for the next."


@dataclass(frozen=True)
class Repair:
    """`advice` holds for everyone. It ends with `with_stack` or with `without_stack`."""

    advice: str
    commands: tuple[CureCommand, ...] = ()
    with_stack: str = ""
    without_stack: str = ""


@dataclass(frozen=True)
class Inquiry(Repair):
    """What to do about a symptom, whose cause is not proved."""

    commands: tuple[ReadCommand, ...] = ()


def in_turn[N: ProcessFacts](advice: str, nodes: Sequence[N], lines_of: Callable[[N], Iterable[str]]) -> Repair:
    """Return a repair that restarts etcd or the API server. While they still serve, it covers only one node."""
    first = first_in_turn(nodes)
    return Repair(advice if first is None else f"{advice} {ONE_AT_A_TIME}", on_nodes(first or nodes, lines_of))


def first_in_turn[N: ProcessFacts](nodes: Sequence[N]) -> Sequence[N] | None:
    """Return the nodes whose control plane may be restarted now, or None if all may."""
    serving = [node for node in nodes if node.api == "up" or (node.status and node.status.leader_id != "0")]
    if len(nodes) == 1 or not serving or nodes[0].observed.lost_data:
        return None
    return [node for node in nodes if node not in serving] or serving[:1]


def on_nodes[N: ProcessFacts](nodes: Sequence[N], lines_of: Callable[[N], Iterable[str]]) -> tuple[CureCommand, ...]:
    """Return each node's lines, but those of several nodes only once if they are the same."""
    names: dict[tuple[str, ...], list[str]] = {}
    for node in nodes:
        names.setdefault(tuple(filter(None, lines_of(node))), []).append(node.name)
    return tuple(command_of(line, tuple(group)) for lines, group in names.items() for line in lines)


def reading_on[N: ProcessFacts](
    nodes: Sequence[N], lines_of: Callable[[N], Iterable[ReadLine]]
) -> tuple[ReadCommand, ...]:
    return tuple(command for command in on_nodes(nodes, lines_of) if isinstance(command, ReadCommand))


def with_effects(commands: Iterable[CureCommand], effects: Effects) -> tuple[CureCommand, ...]:
    return tuple(each.model_copy(update={"effects": effects}) for each in commands)
