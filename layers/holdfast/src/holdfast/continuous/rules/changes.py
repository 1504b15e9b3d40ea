"""The deletions and overwrites in a part of a log, and which of them are a cluster's routine work.

etcd does not record who deleted a key, so routine is recognized by ownership, by Helm's records and by repetition.

What `timeline` lists:

- deletions. Listed: those without a pause of ten seconds, with what Kubernetes then deletes for them. Not listed: pods,
  Jobs and Nodes; objects of a controller that hold no data; Helm's old records; series such as `web-1`, `web-2` that
  keep being replaced.
- overwrites. Listed: removed fields, replicas set to 0, a binding's replaced subject, new values in a Secret or
  ConfigMap, and updates of encrypted objects. Not listed: metadata and status; other edits, such as a new image; Helm
  upgrades that remove no data; objects that change in five different minutes. Overwrites without a pause are one
  incident if they change the same field, or objects of the same release, owner or application.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice
from statistics import median
from typing import Any, Literal, NamedTuple

from holdfast.continuous.rules.bursts import MAX_REACH, Removal
from holdfast.formats.kubernetes.difference import changed_fields, managers
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.dependencies import DEFINITIONS
from holdfast.objects.rules.manifest import RESTORED_FROM, Object, dig
from holdfast.objects.rules.workloads import entries

_HELM_RECORD = re.compile(r"sh\.helm\.release\.v1\.(.+)\.v([0-9]{1,9})")
# A hash, counter or date, or the five characters that the API server appends to a generateName.
_SUFFIX = re.compile(r"[-.](?:[a-z]*[0-9][a-z0-9]*|[bcdfghjklmnpqrstvwxz]{5,})$")
# A controller would recreate these empty, or not at all.
_IRREPLACEABLE = (DEFINITIONS, "configmaps", "namespaces", "persistentvolumeclaims", "secrets")
# In how many different minutes a series of names, or one object, must be changed for that to be routine.
_SERIES_MINUTES, _OBJECT_MINUTES = 3, 5
# A minute with so many times the usual number of a series' deletions is not routine.
_SURGE = 3
_APPLICATION_LABELS = ("app", "app.kubernetes.io/instance", "app.kubernetes.io/name", "app.kubernetes.io/part-of")
_MAX_TIED_FIELDS = 10

type Release = tuple[str, str]  # a namespace and a name
type Fate = Literal["", "terminating", "recreated", "restored"]


class Traits(NamedTuple):
    """What an object's last version shows about its deletion. All is unset if that version cannot be read."""

    uid: str = ""
    owners: tuple[str, ...] = ()  # by uid; a volume's claim counts as one
    is_disposable: bool = False  # a controller or Helm removes it when it has served its purpose
    release: Release | None = None


@dataclass(eq=False, slots=True)
class Change:
    """A deletion or an overwrite. `born` is the revision that created the object, or 0 if that was not read."""

    write: Removal
    born: int = 0
    traits: Traits = field(default_factory=Traits)
    is_encrypted: bool = False
    fate: Fate = ""  # of a deleted object, at the end of the list
    is_loss: bool = True  # False for an overwrite that only replaced values
    ties: frozenset[str] = frozenset()  # what an overwrite may share with others of the same command

    @property
    def key(self) -> ParsedKey:
        return self.write.key

    @property
    def revision(self) -> int:
        return self.write.revision


@dataclass
class ChangeList:
    """All lists are oldest first. They have names, but no values."""

    deletions: list[Change] = field(default_factory=list)
    overwrites: list[Change] = field(default_factory=list)
    created: dict[ParsedKey, int] = field(default_factory=dict)  # each object's newest creation
    # The updates of Helm's records that began an uninstall, or may have, because they are encrypted.
    helm_writes: list[Removal] = field(default_factory=list)
    uninstalls: set[Removal] = field(default_factory=set)  # those that certainly did
    upgrades: dict[str, list[range]] = field(default_factory=dict)  # the revisions of Helm's upgrades, by namespace


def helm_record(key: ParsedKey) -> tuple[Release, int] | None:
    """Return the release and its version, if this is one of the objects in which Helm keeps them."""
    found = _HELM_RECORD.fullmatch(key.name)
    return ((key.namespace, found[1]), int(found[2])) if found else None


def traits_of(key: ParsedKey, last: Object) -> Traits:
    owners, annotations = entries(last, "metadata", "ownerReferences"), dig(last, "metadata", "annotations") or {}
    uids = (*(each.get("uid") for each in owners), dig(last, "spec", "claimRef", "uid"))
    is_managed = key.resource not in _IRREPLACEABLE and any(each.get("controller") for each in owners)
    is_scratch = any(each.get("kind") in ("Job", "Node", "Pod") for each in owners)
    is_hook = "helm.sh/hook" in annotations and key.resource not in _IRREPLACEABLE
    namespace, name = (annotations.get(f"meta.helm.sh/release-{each}") for each in ("namespace", "name"))
    return Traits(
        uid=dig(last, "metadata", "uid") or "",
        owners=tuple(str(each) for each in uids if each),
        is_disposable=is_managed or is_scratch or is_hook,
        release=(namespace, name) if namespace and name else None,
    )


def judge_update(old: Object, new: Object) -> Literal["", "replaced", "loss"]:
    """Return what an update did to an object's contents, or "" if it is ordinary, like a new image or more replicas."""
    if dig(new, "metadata", "labels", RESTORED_FROM) not in (None, dig(old, "metadata", "labels", RESTORED_FROM)):
        return ""
    before, after = ({name: each.get(name) or {} for name in ("data", "binaryData")} for each in (old, new))
    if _has_lost(before, after):
        return "loss"
    is_managed = any(each.get("controller") for each in entries(old, "metadata", "ownerReferences"))
    if is_managed or any(each.name == "helm" for each in managers(old, new)) or old["apiVersion"] != new["apiVersion"]:
        return ""
    contents = {name: value for name, value in old.items() if name not in ("metadata", "status")}
    if _has_lost(contents, new) or (dig(old, "spec", "replicas") and dig(new, "spec", "replicas") == 0):
        return "loss"
    if old.get("roleRef") and any(each not in entries(new, "subjects") for each in entries(old, "subjects")):
        return "loss"
    return "replaced" if any(before.values()) and before != after else ""


def ties_of(old: Object, new: Object) -> frozenset[str]:
    """Return the fields that an update changed, and the object's release, owners and application."""
    labels, annotations = (dig(old, "metadata", each) or {} for each in ("labels", "annotations"))
    applications = (annotations.get("meta.helm.sh/release-name"), *map(labels.get, _APPLICATION_LABELS))
    owners = (each.get("uid") for each in entries(old, "metadata", "ownerReferences"))
    paths = (each for each in changed_fields(old, new) if not each.startswith(("metadata", "status")))
    return frozenset(map(str, filter(None, (*applications, *owners, *islice(paths, _MAX_TIED_FIELDS)))))


def _has_lost(old: Any, new: Any) -> bool:
    if isinstance(old, dict) and isinstance(new, dict):
        return any(_has_lost(value, new.get(name)) for name, value in old.items())
    if isinstance(old, list) and isinstance(new, list):
        return len(new) < len(old) or (len(new) == len(old) and any(map(_has_lost, old, new, strict=True)))
    return bool(old) and old is not True and new in (None, "")


def pruned_records(changes: ChangeList) -> set[Change]:
    """Return the deletions with which Helm limits a release's history: a newer record outlives them."""
    deleted = {each.key: each for each in changes.deletions}
    newer: defaultdict[Release, list[tuple[int, int, Change | None]]] = defaultdict(list)
    for key, revision in changes.created.items():
        if record := helm_record(key):
            newer[record[0]].append((record[1], revision, deleted.get(key)))

    def is_pruned(change: Change, release: Release, version: int) -> bool:
        """Helm prunes just before it creates a record. After an uninstall, it starts again at version 1."""
        following = min(((at, number) for number, at, _ in newer[release] if at > change.revision), default=None)
        if following:
            return following[1] > version and not change.fate
        ends = (end for number, _, end in newer[release] if number > version)
        return any(end is None or end.write.earliest - change.write.latest > MAX_REACH for end in ends)

    return {each for each in changes.deletions if (record := helm_record(each.key)) and is_pruned(each, *record)}


def recurring_deletions(changes: ChangeList) -> set[Change]:
    """Return the deletions of objects that come and go all the time, under one name or a series of names."""
    created = Counter(map(_series, changes.created))
    deletions = [each for each in changes.deletions if not helm_record(each.key)]
    found = set(_repeated((each for each in deletions if each.fate != "restored"), lambda each: each.key))
    for series, group in _grouped(deletions, lambda each: _series(each.key)).items():
        minutes = Counter(map(_minute, {each.key: each for each in group}.values()))
        if len(minutes) >= _SERIES_MINUTES and created[series] >= _SERIES_MINUTES:
            usual = median(minutes.values())
            found.update(each for each in group if minutes[_minute(each)] <= _SURGE * usual)
    return found


def routine_overwrites(changes: ChangeList) -> set[Change]:
    def is_upgraded(change: Change) -> bool:
        may_be_helms = not change.is_loss and bool(change.is_encrypted or change.traits.release)
        return may_be_helms and any(change.revision in each for each in changes.upgrades.get(change.key.namespace, ()))

    upgraded = set(filter(is_upgraded, changes.overwrites))
    others = (each for each in changes.overwrites if each not in upgraded)
    return upgraded.union(_repeated(others, lambda each: (each.key, each.is_loss)))


def _repeated(changes: Iterable[Change], identity: Callable[[Change], Hashable]) -> Iterator[Change]:
    for group in _grouped(changes, identity).values():
        if len(set(map(_minute, group))) >= _OBJECT_MINUTES:
            yield from group


def _grouped[K](changes: Iterable[Change], identity: Callable[[Change], K]) -> dict[K, list[Change]]:
    groups: defaultdict[K, list[Change]] = defaultdict(list)
    for each in changes:
        groups[identity(each)].append(each)
    return groups


def _series(key: ParsedKey) -> ParsedKey:
    return ParsedKey(key.resource, key.namespace, _SUFFIX.sub("-", key.name))


def _minute(change: Change) -> int:
    return int(change.write.earliest.timestamp()) // 60
