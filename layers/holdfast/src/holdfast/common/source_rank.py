"""The order of the states within a salvage or an import, where Raft's terms are known."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Position:
    """How far a state has got. `term` and `index` are those of its last Raft entry, or 0 if they are unknown.

    They can be compared only within a `history`. `preference` decides between states that have got equally far.
    """

    revision: int = 0
    history: int = 0
    term: int = 0
    index: int = 0
    preference: tuple[bool, ...] = ()


def newest[T](states: Iterable[T], position_of: Callable[[T], Position]) -> T | None:
    """Return the newest state, and the first of equal ones.

    Within a history, Raft's order applies: a deposed leader may have more revisions than the cluster ever committed.
    Between histories, and where a term is unknown, only the revision is left.
    """

    def by_entry(state: T) -> tuple[int, ...]:
        position = position_of(state)
        return position.term, position.index, *position.preference

    def by_revision(state: T) -> tuple[int, ...]:
        position = position_of(state)
        return position.revision, *position.preference

    histories: defaultdict[int, list[T]] = defaultdict(list)
    for state in states:
        histories[position_of(state).history].append(state)
    finalists = []
    for group in histories.values():
        has_terms = all(position_of(each).term for each in group)
        finalists.append(max(group, key=by_entry if has_terms else by_revision))
    return max(finalists, key=by_revision, default=None)
