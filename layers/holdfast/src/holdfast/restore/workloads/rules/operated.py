"""A restore acts as if someone had applied the backup's manifests: what an operator made stays as it is now.

An object stays, present or absent, if any of its owners leads to a custom resource that both states have. Only that
root goes back, and its operator does the rest in its own order. The exceptions go back:

- an object that a person's tool wrote, or has changed since the backup. If the tool has changed only labels or
  annotations, only those go back. An object that the backup lacks has no version to go back to, so an edit leaves it.
- a deleted Secret or namespace, and everything in that namespace.
- everything below a root that was deleted or recreated, or is being deleted.
- an object of a kind or version that the backup's definitions lack, and the definitions themselves.
- an encrypted object, whose owners cannot be read, unless it is new and an operator's pod uses it.

Nodes, volumes and claims have rules of their own. The records that kinds.py ties to a Node or volume count as roots.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cache, cached_property, lru_cache

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.access import BINDINGS, ROLES
from holdfast.restore.impact.rules.changes import DEFINITIONS, Effect, is_terminating
from holdfast.restore.workloads.rules.authors import is_handwritten, is_only_metadata, managed_names, manual_edits
from holdfast.restore.workloads.rules.companions import Companions
from holdfast.restore.workloads.rules.doubts import is_redefined
from holdfast.restore.workloads.rules.kinds import KINDS, Role, kinds_with
from holdfast.restore.workloads.rules.outdated import SETTINGS
from holdfast.restore.workloads.rules.owners import find_owner, is_custom, keep_operators_part
from holdfast.restore.workloads.rules.pod_facts import Owner, Pod, Pods, owner_of
from holdfast.restore.workloads.rules.records import (
    METADATA,
    Records,
    SnapshotMerge,
    UnreadableError,
    effective_edits,
    uid_of,
)

_OTHERWISE_DECIDED = frozenset((DEFINITIONS, *kinds_with(Role.NODE, Role.VOLUME)))
_COME_BACK = ("namespaces", "secrets")
_WITH_MANAGERS = {
    "ObjectMeta": {*METADATA["ObjectMeta"], "managedFields"},
    **{kind: {"metadata"} for kind in ("Pod", "ConfigMap", "Secret", "ControllerRevision")},
}
# More changed objects of one kind are reports or the like, and would not fit into the function's time and memory.
_MAX_CHANGED, _MAX_CHANGED_PODS = 100_000, 300_000
_CACHED_OBJECTS = 4096


class OperatedObjects:
    """`staying` are the keys that differ between the two states, and stay as they are in the newest.

    `now` are the newest pods. The `displaced` pods cannot stay, because their claim gets a former volume back.
    """

    def __init__(self, merge: SnapshotMerge, now: Pods, displaced: Collection[ParsedKey] = ()) -> None:
        self._merge, self._companions = merge, Companions(merge)
        self._metadata = lru_cache(_CACHED_OBJECTS)(_metadata)
        self._find, self._fits = cache(self._find_owner), cache(self._is_defined)
        self._remains = cache(self._is_remaining)
        self._decided: dict[ParsedKey, bool] = {}
        self._roots, self._exceptions = set[ParsedKey](), set[ParsedKey]()
        self._above: dict[ParsedKey, frozenset[ParsedKey]] = {}  # the reverted resources at or above an owner
        self._relabelled: dict[ParsedKey, list[Object]] = {}
        self._below = defaultdict[ParsedKey, list[ParsedKey]](list)
        self._changed_resources, self._unread = list[ParsedKey](), list[str]()
        self.staying = set[ParsedKey]()
        if any(map(is_custom, merge.backup.resources | merge.newest.resources)):
            self.staying = {key for key in self._changed() if self._stays(key) and key not in displaced}
            self.staying.update(self._unowned_settings(now))

    def _changed(self) -> Iterator[ParsedKey]:
        backup, newest = self._merge.backup, self._merge.newest
        for resource in sorted((backup.resources | newest.resources) - _OTHERWISE_DECIDED):
            keys = backup.changed_keys(newest, resource, _MAX_CHANGED_PODS if resource == "pods" else _MAX_CHANGED)
            if keys is None:
                self._unread.append(resource)
            elif is_custom(resource):
                self._changed_resources += (key for key in keys if key in backup and key in newest)
            yield from keys or ()

    def _stays(self, key: ParsedKey) -> bool:
        """Return whether the object keeps its current version.

        This is also decided for an unchanged owner, because its dependents are kept or reverted with it.
        """
        if key not in self._decided:
            self._decided[key] = False  # references can form a circle
            self._decided[key] = key.resource not in _OTHERWISE_DECIDED and self._decide(key)
        return self._decided[key]

    def _decide(self, key: ParsedKey) -> bool:
        if self._companions.stays(key):
            return self._has_place(key)
        backup, newest = self._merge.backup, self._merge.newest
        is_made = key not in backup or self._is_made(backup, key)
        if is_made and (key not in newest or self._is_made(newest, key)) and self._may_stay(key):
            return True
        if is_made and key in backup:
            self._exceptions.add(key)
        return False

    def _is_made(self, state: Records, key: ParsedKey) -> bool:
        is_made = False
        for owner in self._owners(state, key):
            if self._remains(owner):
                self._roots.add(owner)
                is_made = True
            elif self._stays(owner):
                is_made = True
            elif KINDS.get(owner.resource) is Role.OF_VOLUME and key not in self._merge.newest:
                self._below[owner].append(key)
        return is_made

    def _owners(self, state: Records, key: ParsedKey) -> Iterator[ParsedKey]:
        for reference in entries(self._metadata(state, key), "metadata", "ownerReferences"):
            if owner := self._find(state, owner_of(reference, key.namespace)):
                yield owner

    def _find_owner(self, state: Records, owner: Owner) -> ParsedKey | None:
        try:
            key = find_owner(state, owner)
        except UnreadableError:
            return None
        return key if key and uid_of(self._metadata(state, key)) == owner.uid else None

    def _is_remaining(self, key: ParsedKey) -> bool:
        return is_custom(key.resource) and self._is_same(key) and self._has_namespace(key.namespace)

    def _is_same(self, key: ParsedKey) -> bool:
        """Return whether both states have this very object, and neither is deleting it."""
        old, new = (self._metadata(state, key) for state in (self._merge.backup, self._merge.newest))
        return bool(old and new) and uid_of(old) == uid_of(new) and not (is_terminating(old) or is_terminating(new))

    def _may_stay(self, key: ParsedKey) -> bool:
        merge = self._merge
        is_deleted = key.resource in _COME_BACK and key in merge.backup and not self._is_same(key)
        if is_deleted or KINDS.get(key.resource) is Role.CLAIM or not self._has_place(key):
            return False
        old, new = (state.read(key, _WITH_MANAGERS) for state in (merge.backup, merge.newest))
        if is_handwritten(old) or is_handwritten(new):
            return False
        edits = manual_edits(old, new) if old and new else []
        if edits and all(map(is_only_metadata, edits)):
            self._relabelled[key] = edits
            return True
        return not edits

    def _has_place(self, key: ParsedKey) -> bool:
        """Return whether the restored data has the namespace, the kind and the version."""
        version = self._metadata(self._merge.newest, key).get("apiVersion", "").rpartition("/")[2]
        return self._has_namespace(key.namespace) and self._fits(key.resource, version)

    def _has_namespace(self, name: str) -> bool:
        key = ParsedKey("namespaces", "", name)
        if not (name and self._merge.differs(key)):
            return not name or not is_terminating(self._metadata(self._merge.backup, key))
        return self._is_same(key) or (key not in self._merge.backup and self._stays(key))

    def _is_defined(self, resource: str, version: str) -> bool:
        """Without a version, the object is absent, perhaps because an upgrade has migrated it."""
        key = ParsedKey(DEFINITIONS, "", resource)
        if not (is_custom(resource) and self._merge.differs(key)):
            return True
        if not (self._is_same(key) and version):
            return self._is_same(key) and not is_redefined(self._merge, resource)
        versions = entries(self._merge.backup.read(key), "spec", "versions")
        return any(each.get("name") == version and each.get("served", True) for each in versions)

    def _unowned_settings(self, now: Pods) -> set[ParsedKey]:
        """Return the new ConfigMaps and Secrets of the pods that stay. Without them, a container could not restart."""
        backup, newest = self._merge.backup, self._merge.newest
        needs = {key for each in self.staying & now.keys() for key in now[each].needs if key.resource in SETTINGS}
        return {
            key
            for key in needs
            if key in newest and key not in backup
            if not (newest.is_readable(key) and is_handwritten(newest.read(key, _WITH_MANAGERS)))
        }

    def operator_may_stop(self, pod: Pod) -> bool:
        """Return whether the restore reverts the spec of a custom resource that owns the pod, even indirectly."""
        return bool(self.reverted_above(pod))

    def reverted_above(self, pod: Pod) -> frozenset[ParsedKey]:
        """Return the custom resources above one of the newest pods whose spec goes back."""
        if not self._reverted:
            return frozenset()
        if pod.owner:
            owners = [self._find(self._merge.newest, pod.owner)]
        else:
            owners = list(self._owners(self._merge.newest, pod.key))
        return frozenset[ParsedKey]().union(*(self._reverted_above(owner) for owner in owners if owner))

    def loose_claims(self, undecided: Collection[ParsedKey] = ()) -> Iterator[ParsedKey]:
        """Yield the later claims that an operator may find by label, where a custom resource's spec goes back.

        A resource without a namespace acts in those of its `undecided` pods.
        """
        backup, newest = self._merge.backup, self._merge.newest
        later = [key for kind in kinds_with(Role.CLAIM) for key in newest.keys_of(kind) if key not in backup]
        namespaces = {key.namespace for key in later}
        resources = (key for key in self._changed_resources if key.namespace in namespaces and key not in self.staying)
        reverted = {
            key.namespace
            for key in resources
            if self._metadata(backup, key) and self._metadata(newest, key)
            if backup.read(key).get("spec") != newest.read(key).get("spec")
        }
        reverted.update(key.namespace for key in undecided)
        for key in later:
            is_loose = key.namespace in reverted and not any(self._owners(newest, key))
            if is_loose and not is_handwritten(newest.read(key, _WITH_MANAGERS)):
                yield key

    @cached_property
    def _reverted(self) -> set[ParsedKey]:
        return {key for key in self._changed_resources if key not in self.staying and self._has_other_spec(key)}

    def _reverted_above(self, key: ParsedKey) -> frozenset[ParsedKey]:
        if key not in self._above:
            self._above[key] = found = frozenset({key} & self._reverted) | self._reverted_namesakes(key)
            self._above[key] = found.union(*map(self._reverted_above, self._owners(self._merge.newest, key)))
        return self._above[key]

    def _reverted_namesakes(self, key: ParsedKey) -> frozenset[ParsedKey]:
        """Some operators set no owner references. Only its name then ties their StatefulSet to its resource."""
        newest = self._merge.newest
        if key.resource != "statefulsets" or any(self._owners(newest, key)):
            return frozenset()
        namesakes = frozenset(self._reverted.intersection(key._replace(resource=each) for each in newest.resources))
        if not namesakes or is_handwritten(newest.read(key, _WITH_MANAGERS)):
            return frozenset()
        return namesakes

    def _has_other_spec(self, key: ParsedKey) -> bool:
        if not self._remains(key):
            return False
        old, new = (state.read(key) for state in (self._merge.backup, self._merge.newest))
        return old.get("spec") != new.get("spec")

    def complete(self, merge: SnapshotMerge) -> None:
        """Repair references from reverted objects to kept ones. `merge` has the selection's other decisions."""
        for key in sorted(self._roots - self.staying):
            if merge.differs(key) and KINDS.get(key.resource) is not Role.OF_VOLUME:
                keep_operators_part(merge, key)
        for key in self._relabelled.keys() & self.staying:
            self._restore_labels(merge, key)
        for key in self._exceptions:
            if key.resource != "pods" and merge.version(key):
                self._repair_owners(merge, key)
        for owner, keys in self._below.items():
            for key in keys if merge.version(owner) is None else ():
                merge.drop(key)

    def _restore_labels(self, merge: SnapshotMerge, key: ParsedKey) -> None:
        old, new = self._merge.backup.read(key), merge.read(key)
        for field in ("labels", "annotations"):
            names = {name for each in self._relabelled[key] for name in managed_names(each, field)}
            before, now = (dig(each, "metadata", field) or {} for each in (old, new))
            values = {name: now[name] for name in now.keys() - names} | {
                name: before[name] for name in names & {*before}
            }
            merge.edit(key, effective_edits(new, {f"metadata.{field}": values}))

    def _repair_owners(self, merge: SnapshotMerge, key: ParsedKey) -> None:
        """The garbage collector would delete a record whose owner the operator has since replaced or removed."""
        references, repaired = entries(merge.read(key), "metadata", "ownerReferences"), []
        for each in references:
            owner = self._find(self._merge.backup, owner_of(each, key.namespace))
            if owner not in self.staying or owner is None or owner.resource == "pods":
                repaired.append(each)
            elif uid := uid_of(self._metadata(self._merge.newest, owner)):
                repaired.append(each | {"uid": uid})
        if repaired != references:
            merge.edit(key, {"metadata.ownerReferences": repaired})

    def effects(self) -> Iterator[Effect]:
        """Yield what the plan must name. Call `operator_may_stop` for the running pods first."""
        above_pods = frozenset[ParsedKey]().union(*self._above.values())
        above_others = (self._reverted_above(key) for key in self._roots) if self._reverted else ()
        for key in sorted(above_pods.union(*above_others)):
            yield Effect("operator_decides", f"{self._metadata(self._merge.backup, key)['kind']} {path_of(key)}")
        for key in sorted(each for each in self.staying if each.resource in (*BINDINGS, *ROLES)):
            if key in self._merge.newest and _grants(self._merge.backup, key) != _grants(self._merge.newest, key):
                yield Effect("permission_kept", f"{kind_of(key.resource)} {path_of(key)} (its operator's)")
        yield from (Effect("owners_unread", resource) for resource in self._unread)


def path_of(key: ParsedKey) -> str:
    return "/".join(filter(None, key[1:]))


def _grants(state: Records, key: ParsedKey) -> list[object]:
    obj = state.read(key)
    return [obj.get(name) for name in ("roleRef", "subjects", "rules")]


def _metadata(state: Records, key: ParsedKey) -> Object:
    """Return {} if the record is absent, encrypted or damaged."""
    try:
        return state.read_metadata(key)
    except UnreadableError:
        return {}
