"""Follow owner references, and repair those of kept records: the garbage collector deletes what has lost its owners."""

import re
from collections.abc import Iterator

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import DEFINITIONS
from holdfast.restore.workloads.rules.authors import operators_annotations
from holdfast.restore.workloads.rules.pod_facts import Owner, controller_of, owner_of
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, annotations_of, effective_edits, uid_of

API_SERVICES = "apiservices.apiregistration.k8s.io"
# References can form a circle.
_MAX_DEPTH = 5


def find_owner(records: Records, owner: Owner) -> ParsedKey | None:
    """Return the key of the object with the owner's kind and name, whatever its UID is.

    A reference has the kind, and a key the plural. An irregular plural is found by reading the group's objects.
    """
    plural = _plural(owner.kind.lower())
    custom = sorted(each for each in records.resources if each.partition(".")[2] == owner.group and "." in each)
    regular = f"{plural}.{owner.group}" if custom else plural
    for resource in [regular] if regular in records.resources else custom:
        for namespace in (owner.namespace, ""):
            key = ParsedKey(resource, namespace, owner.name)
            if key in records and (resource == regular or records.read(key).get("kind") == owner.kind):
                return key
    return None


def _plural(kind: str) -> str:
    if kind == "endpoints":
        return kind
    return re.sub(r"(?<=[^aeiou])y$", "ie", kind) + ("es" if kind.endswith("s") else "s")


def is_custom(resource: str) -> bool:
    """The key of a built-in object has no API group, apart from these two."""
    return "." in resource and resource not in (DEFINITIONS, API_SERVICES)


def controllers(records: Records, owner: Owner | None) -> Iterator[ParsedKey]:
    """Yield an owner, its controller and so on, as far as they can be read."""
    for _ in range(_MAX_DEPTH):
        key = find_owner(records, owner) if owner else None
        if key is None or not records.is_readable(key):
            return
        yield key
        owner = controller_of(records.read(key), key.namespace)


def keep_operators_part(merge: SnapshotMerge, key: ParsedKey) -> bool:
    """Restore a custom resource as `kubectl apply` would, so that its operator notices that the spec went back.

    Operators compare the spec with their status, the generation, or an annotation of their own. Returns False if the
    two states have different versions.
    """
    old, new = merge.backup.read(key), merge.newest.read(key)
    if old["apiVersion"] != new["apiVersion"]:
        return False
    names, before, now = operators_annotations(old) | operators_annotations(new), *map(annotations_of, (old, new))
    annotations = {name: before[name] for name in before.keys() - names} | {name: now[name] for name in names & {*now}}
    edits = {"status": new.get("status"), "metadata.annotations": annotations}
    if isinstance(generation := dig(new, "metadata", "generation"), int):
        edits["metadata.generation"] = generation + (merge.read(key).get("spec") != new.get("spec"))
    merge.edit(key, effective_edits(old, edits))
    return True


def reparenting(merge: SnapshotMerge, key: ParsedKey) -> Edits:
    """Return the edits that give a record of the newest state those of its owners that the restored data has."""
    references = entries(merge.newest.read(key), "metadata", "ownerReferences")
    uids = (_restored_uid(merge, owner_of(each, key.namespace)) for each in references)
    repaired = [each | {"uid": uid} for each, uid in zip(references, uids, strict=True) if uid]
    return {} if repaired == references else {"metadata.ownerReferences": repaired}


def _restored_uid(merge: SnapshotMerge, owner: Owner) -> str:
    key = find_owner(merge.backup, owner) or find_owner(merge.newest, owner)
    version = merge.version(key) if key else None
    if key is None or version is None:
        return ""
    return uid_of(merge.read(key)) if version.source.is_readable(key) else owner.uid
