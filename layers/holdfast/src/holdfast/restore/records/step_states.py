"""The state of each step on each node, derived from the journal."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import dropwhile
from typing import Literal, Protocol

from holdfast.models.restore import RestorePlan, RestoreStep, StepRecord
from holdfast.restore.records.journal import ALL_NODES

State = Literal["open", "at work", "done", "failed", "going back", "taken back", "not taken back"]
# The journal's record of a merged snapshot that the gate has built (later_merged_snapshot.py).
LATER_MERGED_SNAPSHOT = "later-mixture"
# Steps that run while the control plane is still up, if the plan begins with them.
PREPARATIONS = (
    "fetch",
    "fetch-bundle",
    "edit-files",
    "check-files",
    "renew-certificates",
    "adapt-files",
    "check-alone",
    "readdress",
    "rebuild",
    "check-server",
    "check-hosts",
    "prepare-db",
    LATER_MERGED_SNAPSHOT,
)


class JournalEntry(Protocol):
    """A StepRecord, or a `journal.Mark` (the fields that are encoded in a record's name)."""

    @property
    def step(self) -> str: ...
    @property
    def node(self) -> str: ...
    @property
    def attempt(self) -> int: ...
    @property
    def undo(self) -> bool: ...
    @property
    def status(self) -> str: ...


@dataclass(frozen=True)
class StepState:
    step: RestoreStep
    nodes: dict[str, State]

    def nodes_in(self, *states: State) -> tuple[str, ...]:
        return tuple(node for node, state in self.nodes.items() if state in states)

    @property
    def state(self) -> State:
        """The overall state: failed or running if any node is, but done only if all nodes are."""
        states = set(self.nodes.values())
        order: tuple[State, ...] = ("not taken back", "failed", "going back", "at work", "taken back")
        for each in order:
            if each in states:
                return each
        if states == {"done"}:
            return "done"
        return "at work" if "done" in states else "open"


def step_states(plan: RestorePlan, entries: Iterable[JournalEntry]) -> tuple[StepState, ...]:
    """Return the state of each step that runs on nodes."""
    by_step: dict[str, list[JournalEntry]] = defaultdict(list)
    for entry in entries:
        by_step[entry.step].append(entry)
    return tuple(
        StepState(step, {each.node: _state(by_step[step.name], step.name, each.node) for each in step.commands})
        for step in plan.steps
        if step.commands
    )


def _state(entries: list[JournalEntry], step: str, node: str) -> State:
    records = [each for each in entries if each.step == step and each.node == node]
    rollbacks = [each for each in records if each.undo]
    reverted = (each.attempt for each in entries if (each.step, each.node, each.status) == (step, ALL_NODES, "again"))
    if max(reverted, default=0) >= max((each.attempt for each in records), default=1):
        return "open"
    if rollbacks:
        return _latest_state(rollbacks, {"started": "going back", "done": "taken back", "failed": "not taken back"})
    return (
        _latest_state(records, {"started": "at work", "again": "at work", "done": "done", "failed": "failed"})
        if records
        else "open"
    )


def _latest_state(entries: list[JournalEntry], states: dict[str, State]) -> State:
    """Return the state of the last attempt.

    An earlier "done" does not count: if the nodes' reports disagree, every node runs the step again.
    """
    last = max(each.attempt for each in entries)
    statuses = {each.status for each in entries if each.attempt == last}
    return next(states[status] for status in ("done", "failed", "again", "started") if status in statuses)


def changing_steps(plan: RestorePlan) -> tuple[RestoreStep, ...]:
    """Return the steps from the first one that may change the cluster."""
    return tuple(dropwhile(lambda step: step.name in PREPARATIONS, plan.steps))


def past_no_return(plan: RestorePlan, entries: Iterable[JournalEntry]) -> bool:
    """Return whether an irreversible step may have begun. `entries` may be a Journal."""
    irreversible = {step.name for step in plan.steps if step.no_return}
    return any(each.step in irreversible and not each.undo for each in entries)


def describe_no_return(plan: RestorePlan, entries: Iterable[JournalEntry]) -> str:
    """Describe how far the first irreversible step has got on each node, claiming no more than the journal shows."""
    begun = (each for each in step_states(plan, entries) if each.step.no_return and each.state != "open")
    if (first := next(begun, None)) is None:
        return "no irreversible step has begun"
    phrases: dict[State, str] = {
        "done": "is done on {}",
        "failed": "failed on {}, where it may or may not have taken effect",
        "at work": "has started on {}, with no result yet",
        "open": "has not started on {}",
    }
    parts = (text.format(", ".join(nodes)) for state, text in phrases.items() if (nodes := first.nodes_in(state)))
    return f"the step {first.step.name} {'; it '.join(parts)}"


def unresolved_failures(records: Iterable[StepRecord]) -> tuple[StepRecord, ...]:
    """Return the last failure of each step on each node, unless a later attempt succeeded."""
    ended = sorted((record for record in records if record.status != "started"), key=lambda each: each.attempt)
    last = {(record.step, record.node, record.undo): record for record in ended}
    return tuple(record for record in last.values() if record.status == "failed")
