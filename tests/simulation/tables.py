"""The tables of events, commands and rules. A module in events/ or rules/ adds its entries with these decorators."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

type Violations = Iterator[tuple[str, str]]
type Check = Callable[..., Violations]
type Action = Callable[..., object]


@dataclass(frozen=True)
class Event:
    """Something that can happen to a cluster, if `when(world, cluster)` is true.

    `choices` has the possible values of each argument, the simplest first. `topic` groups the events that a story
    turns on or off together.
    """

    name: str
    topic: str
    weight: float
    action: Action
    when: Callable[[Any, Any], object]
    choices: Mapping[str, Sequence[str | int]]


@dataclass(frozen=True)
class Rule:
    """`check(world, **facts)` yields a code and a text for each violation. `number` is that of tests/guarantees.md."""

    number: int
    check: Check


@dataclass(frozen=True)
class Violation:
    rule: int
    code: str
    text: str

    @property
    def name(self) -> str:
        return f"rule{self.rule}-{self.code}"

    def __str__(self) -> str:
        return f"{self.name}: {self.text}"


EVENTS: dict[str, Event] = {}
# How the operator runs each command, and what that means for the model. Only hints at these commands are followed.
COMMANDS: dict[str, Callable[..., Any]] = {}
# The rules by the moment at which they are checked.
RULES: defaultdict[str, list[Rule]] = defaultdict(list)
# What must occur in a long run besides the events: faults that strike, and results that show that the work gets done.
EXPECTED: set[str] = set()
# The events of a harmless history.
HARMLESS = {"write", "refill", "days-pass", "minutes-pass", "back-up", "hold", "verify", "apply-retention", "audit"}
HARMLESS |= {"grow", "retire-workloads", "events-pile-up", "events-expire", "shrink-nightly", "accept-meant-fall"}
HARMLESS |= {"upgrade", "replace-member", "retain-by", "log-runs", "busy-spell", "back-up-after-write"}
HARMLESS |= {"worker-is-replaced"}
# With these too, a cluster can lose its data, but nothing stands in the way of a restore.
ORDINARY = HARMLESS | {
    "recover-as-advised",
    "wipe",
    "etcd-crashes",
    "etcd-stops",
    "power-fails",
    "mass-deletion",
    "repair",
}
# These may end an ordinary life, after which it no longer counts as one.
FINALES = {
    "approve-late",
    "bundle-rots",
    "copies-differ",
    "deletion-is-undone",
    "lagging-member-is-forced",
    "lagging-member-survives",
    "lost-members-return",
    "member-is-silently-corrupt",
    "members-diverge",
    "plan-of-a-deposed-leader-is-declined",
    "quorum-is-lost-after-a-clean-up",
}


def event[F: Action](
    topic: str, weight: float, when: Callable[[Any, Any], object] = lambda *_: True, **choices: Sequence[str | int]
) -> Callable[[F], F]:
    """Register `action(world, cluster, **arguments)`."""

    def register(action: F) -> F:
        name = action.__name__.replace("_", "-")
        EVENTS[name] = Event(name, topic, weight, action, when, choices)
        return action

    return register


def command[F: Callable[..., Any]](*names: str) -> Callable[[F], F]:
    """Register `run(world, words)`."""

    def register(run: F) -> F:
        COMMANDS.update(dict.fromkeys(names, run))
        return run

    return register


def rule[F: Check](number: int, moment: str) -> Callable[[F], F]:
    def register(check: F) -> F:
        RULES[moment].append(Rule(number, check))
        return check

    return register
