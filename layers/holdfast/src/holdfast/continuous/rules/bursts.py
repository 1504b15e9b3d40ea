"""Decide which deletions belong to one command, such as `helm uninstall` or `kubectl delete -f`.

etcd does not record who deleted a key, so a *burst* is a series of deletions without a pause. What a cluster deletes
all the time is left out, because it would fill every pause.

A burst ends at a pause of ten seconds (without Leases, a capture interval), and reaches back five minutes at most.
Routine deletions, such as those of Pods, Jobs and Events, do not count. If the object was deleted twice, the later
deletion counts.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from holdfast.common.text.name_lists import join_first
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of

# The namespace controller waits five seconds before it deletes a namespace's contents.
PAUSE = timedelta(seconds=10)
# How far a burst reaches to either side of the deletion that the operator named.
MAX_REACH = timedelta(minutes=5)
# How much of the log before that deletion shows what is routine.
LOOK_BACK = 2 * MAX_REACH
# In how many different minutes a kind must be deleted from a namespace to be routine, if it is also created or not.
_MINUTES_WITH_CREATIONS, _MINUTES_WITHOUT = 3, 7
_MAX_KINDS = 8

type Folder = tuple[str, str]  # a resource and a namespace


class Removal(NamedTuple):
    """The first write of an object's deletion, made at some moment between the two times."""

    revision: int
    key: ParsedKey
    earliest: datetime
    latest: datetime


@dataclass(frozen=True)
class Burst:
    """`removals` are oldest first. If `is_cut`, deletions like them went on for longer than a burst can reach."""

    removals: tuple[Removal, ...]
    is_cut: bool


def find_burst(
    removals: Sequence[Removal], target: Removal, *, created_in: Collection[Folder], floor: int, known_start: int = 0
) -> Burst:
    """Return the burst around `target`, which is one of `removals`. It has only revisions after `floor`.

    `created_in` has the folders in which objects were created meanwhile. `known_start` is the revision of an earlier
    removal that is known to belong to the same command. If the whole cluster shows no pause, only the target's
    namespace counts; if that shows none either, only the target.
    """
    routine = _routine_folders(removals, created_in)
    known = (target.revision, known_start)
    usable = [
        each for each in removals if each.revision > floor and (each.key[:2] not in routine or each.revision in known)
    ]
    home = _namespace_of(target.key)
    scopes: tuple[Callable[[Removal], bool], ...] = (
        lambda _: True,
        lambda each: _namespace_of(each.key) == home or each.revision in known,
    )
    for is_inside in scopes:
        if chain := _chain(list(filter(is_inside, usable)), target, known_start):
            return Burst(chain, is_cut=target.key[:2] in routine)
    return Burst((target,), is_cut=True)


def _chain(removals: list[Removal], target: Removal, known_start: int) -> tuple[Removal, ...]:
    """Return the removals between the pauses around the target, or none if the first pause is out of reach."""
    last = removals.index(target)
    first = next((number for number, each in enumerate(removals) if each.revision == known_start), last)
    while first and not _is_pause(removals[first - 1], removals[first]):
        first -= 1
        if target.earliest - removals[first].earliest > MAX_REACH:
            return ()
    while last + 1 < len(removals) and not _is_pause(removals[last], removals[last + 1]):
        last += 1
    return tuple(removals[first : last + 1])


def _is_pause(one: Removal, following: Removal) -> bool:
    """A pause counts only if it is certain, so that a point errs early. Captures that far apart always have one."""
    return following.earliest - one.latest > PAUSE or following.earliest - one.earliest > MAX_REACH


def _routine_folders(removals: Iterable[Removal], created_in: Collection[Folder]) -> set[Folder]:
    minutes: defaultdict[Folder, set[int]] = defaultdict(set)
    for each in removals:
        minutes[each.key[:2]].add(int(each.earliest.timestamp()) // 60)
    return {
        folder
        for folder, seen in minutes.items()
        if len(seen) >= (_MINUTES_WITH_CREATIONS if folder in created_in else _MINUTES_WITHOUT)
    }


def _namespace_of(key: ParsedKey) -> str:
    return key.name if key.resource == "namespaces" else key.namespace


def count_by_kind(resources: Counter[str]) -> str:
    """Return a text such as `ConfigMap (120), Secret (3)`, with the most frequent kinds first."""
    return join_first([f"{kind_of(resource)} ({count:,})" for resource, count in resources.most_common()], _MAX_KINDS)
