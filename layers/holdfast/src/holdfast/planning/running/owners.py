"""Follow owner references, and repair those of kept records: the garbage collector deletes what has lost its owners."""

from collections.abc import Iterator

from holdfast.objects.editing import Edits
from holdfast.objects.etcd_key import ParsedKey
from holdfast.planning.object_restore.workloads import entries
from holdfast.planning.running.pod_facts import Owner, controller_of, owner_of
from holdfast.planning.running.records import Mix, Records, uid_of

# References can form a circle.
_MAX_DEPTH = 5


def find_owner(records: Records, owner: Owner) -> ParsedKey | None:
    """Return the key of the object with the owner's kind and name, whatever its UID is.

    A reference has the kind, and a key the plural. An irregular plural is found by reading the group's objects.
    """
    plural = f"{owner.kind.lower()}s"
    custom = sorted(each for each in records.resources if each.partition(".")[2] == owner.group and "." in each)
    regular = f"{plural}.{owner.group}" if custom else plural
    for resource in [regular] if regular in records.resources else custom:
        for namespace in (owner.namespace, ""):
            key = ParsedKey(resource, namespace, owner.name)
            if key in records and (resource == regular or records.read(key).get("kind") == owner.kind):
                return key
    return None


def controllers(records: Records, owner: Owner | None) -> Iterator[ParsedKey]:
    """Yield an owner, its controller and so on, as far as they can be read."""
    for _ in range(_MAX_DEPTH):
        key = find_owner(records, owner) if owner else None
        if key is None or not records.is_readable(key):
            return
        yield key
        owner = controller_of(records.read(key), key.namespace)


def reparenting(mix: Mix, key: ParsedKey) -> Edits:
    """Return the edits that give a record of the newest state those of its owners that the restored data has."""
    references = entries(mix.newest.read(key), "metadata", "ownerReferences")
    uids = (_restored_uid(mix, owner_of(each, key.namespace)) for each in references)
    repaired = [each | {"uid": uid} for each, uid in zip(references, uids, strict=True) if uid]
    return {} if repaired == references else {"metadata.ownerReferences": repaired}


def _restored_uid(mix: Mix, owner: Owner) -> str:
    key = find_owner(mix.backup, owner) or find_owner(mix.newest, owner)
    version = mix.version(key) if key else None
    if key is None or version is None:
        return ""
    return uid_of(mix.read(key)) if version.source.is_readable(key) else owner.uid
