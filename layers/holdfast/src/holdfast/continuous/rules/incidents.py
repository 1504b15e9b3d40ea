"""Group a list of changes into incidents: what one command deleted, with its consequences, or what it overwrote."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import islice

from holdfast.continuous.rules.bursts import LOOK_BACK, MAX_REACH, PAUSE, Burst, Removal, find_burst
from holdfast.continuous.rules.changes import (
    Change,
    ChangeList,
    helm_record,
    pruned_records,
    recurring_deletions,
    routine_overwrites,
)
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.dependencies import DEFINITIONS

MAX_NAMED = 100  # a request takes so many objects as KIND/NAME
# Deletions that last longer than this, in a place where objects come and go, are not taken for one command.
_ONE_COMMAND = timedelta(minutes=1)


@dataclass(frozen=True)
class Incident:
    """`changes` are those of the objects that existed before `start`, oldest first. `burst` is None for overwrites."""

    start: Removal
    subject: Change  # the one by which to name it
    changes: tuple[Change, ...]
    burst: Burst | None = None
    too_young: tuple[Change, ...] = ()  # deleted with the others, but created after `start`
    is_superseded: bool = False  # the subject was deleted again later, so its name stands for another incident

    @property
    def namespaces(self) -> set[str]:
        return {home_of(each.key) for each in self.changes} - {""}


def home_of(key: ParsedKey) -> str:
    return key.name if key.resource == "namespaces" else key.namespace


def containers_of(key: ParsedKey) -> tuple[ParsedKey, ParsedKey]:
    """Return the Namespace and the CustomResourceDefinition whose deletion would take an object with it."""
    return ParsedKey("namespaces", "", key.namespace), ParsedKey(DEFINITIONS, "", key.resource)


def is_generated_name(key: ParsedKey) -> bool:
    """Return whether Kubernetes creates this object in every namespace."""
    return (key.resource, key.name) in (("configmaps", "kube-root-ca.crt"), ("serviceaccounts", "default"))


class Incidents:
    """The incidents in a list of changes."""

    def __init__(self, changes: ChangeList) -> None:
        self._changes, self._causes = changes, _causes(changes.deletions)
        self._newest = {each.key: each for each in changes.deletions}
        self._pruned, self._recurring = pruned_records(changes), recurring_deletions(changes)
        self._routine = self._pruned | self._recurring | routine_overwrites(changes)
        self._routine.update(each for each in changes.deletions if each.traits.is_disposable)
        self._created_in = {key[:2] for key in changes.created}

    def deletions(self, accept: Collection[str] | None = None) -> Iterator[Incident]:
        """Yield the incidents, newest first. With `accept`, only those in these namespaces or of these resources."""
        done = self._routine.union(filter(self._is_explained, self._causes))
        for seed in reversed(self._changes.deletions):
            if seed not in done and (accept is None or home_of(seed.key) in accept or seed.key.resource in accept):
                found = self.around(seed)
                renamed = self.around(min(found.changes, key=self._preference))
                if set(found.changes) <= set(renamed.changes):
                    found = renamed
                done.update(found.changes)
                yield found

    def distinct_deletions(self, limit: int) -> list[Incident]:
        """Return up to `limit` of the newest incidents, with each deletion only in the earliest one that has it.

        A controller may recreate an object while a command is still deleting. That object's own deletion then seems to
        start a second incident, which shares the rest of the first.
        """
        listed: set[Change] = set()
        distinct = []
        for found in sorted(islice(self.deletions(), 2 * limit), key=lambda each: each.start.revision):
            while rest := [each for each in found.changes if each not in listed]:
                part = found if found.subject in rest else self.around(min(rest, key=self._preference))
                distinct.append(replace(part, changes=tuple(each for each in part.changes if each in rest)))
                listed.update(distinct[-1].changes)
        return sorted(distinct, key=lambda each: -each.start.revision)[:limit]

    def overwrites(self) -> list[Incident]:
        """Return the incidents, newest first. Each stays within a namespace, and has only related changes."""
        groups: list[list[Change]] = []
        newest: dict[tuple[str, bool, str], list[Change]] = {}
        for change in (each for each in self._changes.overwrites if each not in self._routine):
            # Of encrypted objects, nothing but the time is known.
            places = [(change.key.namespace, change.is_loss, tie) for tie in sorted(change.ties) or [""]]
            group = next((newest[each] for each in places if each in newest and _continues(newest[each], change)), [])
            if not group:
                groups.append(group)
            group.append(change)
            newest |= dict.fromkeys(places, group)
        return [Incident(each[0].write, each[0], tuple(each)) for each in reversed(groups)]

    def around(self, target: Change) -> Incident:
        """Return the incident that a deletion is part of."""
        burst = self._burst(target)
        first, last, writes = burst.removals[0], burst.removals[-1], set(burst.removals)
        homes = {home_of(each.key) for each in burst.removals}
        members: dict[Change, None] = {}
        for each in self._changes.deletions:
            is_beside = first.revision <= each.revision <= last.revision and home_of(each.key) in homes
            is_part = (each.write in writes or is_beside) and not (each.traits.is_disposable or each in self._pruned)
            if each is target or is_part or self._causes.get(each) in members:
                members[each] = None
        present = tuple(each for each in members if each.born < first.revision or each is target)
        young = tuple(each for each in members if each.born >= first.revision and each not in self._routine)
        return Incident(first, target, present, burst, young, self._newest[target.key] is not target)

    def _is_explained(self, change: Change) -> bool:
        """Data that went with a disposable object is an incident of its own, except for a scratch claim's volume."""
        root = change
        while root in self._causes:
            root = self._causes[root]
        return not root.traits.is_disposable or root in self._recurring or change.key.resource == "persistentvolumes"

    def _burst(self, target: Change) -> Burst:
        write, changes = target.write, self._changes
        since, until = write.earliest - LOOK_BACK, write.earliest + MAX_REACH
        ignored = self._pruned if target in self._recurring else self._pruned | self._recurring
        near = (each for each in changes.deletions if since <= each.write.earliest <= until)
        earlier = (each for each in changes.helm_writes if since <= each.earliest and each.revision < write.revision)
        records = {record[0]: each for each in earlier if (record := helm_record(each.key))}
        removals = sorted({write, *(each.write for each in near if each not in ignored), *records.values()})
        # Hooks can take minutes between the start of an uninstall and its first deletion.
        record = helm_record(target.key)
        release = record[0] if record else target.traits.release
        own = records.get(release) if release else None
        start = own.revision if own in changes.uninstalls and own else 0
        cautious = find_burst(removals, write, created_in=self._created_in, floor=target.born, known_start=start)
        if target in self._recurring:
            return cautious
        # A few earlier accidents in the same place must not make this one look like routine.
        elsewhere = {each for each in self._created_in if each[1] not in ("", home_of(target.key))}
        whole = find_burst(removals, write, created_in=elsewhere, floor=target.born, known_start=start)
        return cautious if whole.is_cut or _duration(whole) > _duration(cautious) + _ONE_COMMAND else whole

    def _preference(self, change: Change) -> tuple[bool, ...]:
        return (
            self._newest[change.key] is not change,
            change in self._causes or change in self._routine,
            bool(change.is_encrypted),
            change.key.resource != "namespaces",
            change.key.resource != DEFINITIONS,
        )


def _causes(deletions: Iterable[Change]) -> dict[Change, Change]:
    """Map a deletion to that of the object's namespace, definition or owner, however long it took to follow."""
    causes: dict[Change, Change] = {}
    deleted: dict[ParsedKey | str, Change] = {}
    for each in deletions:
        parents: tuple[ParsedKey | str, ...] = (*containers_of(each.key), *each.traits.owners)
        for parent in parents:
            if (cause := deleted.get(parent)) and each.born < cause.revision:
                causes.setdefault(each, cause)
        deleted[each.key] = deleted[each.traits.uid] = each
    return causes


def _continues(group: list[Change], change: Change) -> bool:
    """A second overwrite of an object starts a new incident, because either may be the mistake."""
    is_new = len(group) < MAX_NAMED and all(each.key != change.key for each in group)
    return is_new and change.born < group[0].revision and change.write.earliest - group[-1].write.latest <= PAUSE


def _duration(burst: Burst) -> timedelta:
    return burst.removals[-1].earliest - burst.removals[0].earliest
