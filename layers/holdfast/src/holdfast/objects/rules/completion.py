"""What an object that Holdfast has restored still lacks to be done: trimmed contents, owners or field managers.

The answer comes from the live object alone, so a later run can finish what an earlier one began. Two annotations record
what the object would not show otherwise. Both are removed once it is done.

A later run from the same backup needs no `--overwrite`. It adds the objects' owners and field managers, and the
subjects or default marker that a dependency lacks, unless someone has edited those. Until then, the annotations
`holdfast/awaited-owners` and `holdfast/trimmed` may record what is missing, and a SealedSecret's Secret has
`sealedsecrets.bitnami.com/managed`.
"""

import hashlib
import json
from collections.abc import Callable
from functools import partial

from holdfast.errors import none_on
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.dependencies import DEFAULT_MARKERS, DEFINITIONS
from holdfast.objects.rules.manifest import (
    ADOPTABLE,
    AWAITED_OWNERS,
    RESTORED_FROM,
    SEALED_SECRET,
    TRIMMED,
    Object,
    dig,
    group_kind,
    json_object,
)
from holdfast.objects.rules.workloads import entries

# The garbage collector deletes these with their owner, and data goes with them.
_HOLD_DATA = frozenset((DEFINITIONS, "namespaces", "persistentvolumeclaims", "persistentvolumes"))
_REFERENCE_FIELDS = ("apiVersion", "kind", "name")

# Returns the live object that an owner reference names, if any.
type FindOwner = Callable[[Object], Object | None]


def is_restored_from(live: Object, backup_id: str) -> bool:
    return bool(dig(live, "metadata", "labels", RESTORED_FROM) == backup_id)


def with_marks(manifest: Object, candidate: Candidate) -> Object:
    """Return the manifest of a new object, annotated with what a later run may have to add."""
    marks = {}
    if candidate.needed_by and (candidate.is_trimmed or _trimmable(manifest) != _trimmable(candidate.manifest)):
        marks[TRIMMED] = _digest(manifest)
    if needs_adoption(candidate):
        marks[ADOPTABLE] = "true"
    if candidate.owners and (ADOPTABLE in marks or candidate.encryption or candidate.key.resource in _HOLD_DATA):
        marks[AWAITED_OWNERS] = owners_mark(list(candidate.owners))
    if not marks:
        return manifest
    return manifest | {"metadata": manifest["metadata"] | {"annotations": _annotations(manifest) | marks}}


def needs_adoption(candidate: Candidate) -> bool:
    """Return whether this Secret must be marked as adoptable until it has its owner.

    A running Sealed Secrets controller refuses a Secret without an owner, and gives up within a second.
    """
    controllers = (group_kind(each["apiVersion"], each["kind"]) for each in candidate.owners if each.get("controller"))
    return SEALED_SECRET in controllers and ADOPTABLE not in _annotations(candidate.manifest)


def owners_mark(references: list[Object]) -> str:
    named = [{name: each[name] for name in (*_REFERENCE_FIELDS, "controller") if name in each} for each in references]
    return json.dumps({"owners": named}, separators=(",", ":"))


def missing_owners(candidate: Candidate, live: Object) -> list[Object]:
    """Return the references that the live object lacks.

    A plan cannot read the owners of an encrypted object, so it takes them from the annotation. So does an object that
    holds data: if a user has freed it from its owner, it stays free.
    """
    references = list(candidate.owners)
    if not candidate.stored or candidate.key.resource in _HOLD_DATA:
        listed = entries(json_object(_annotations(live).get(AWAITED_OWNERS, "")), "owners")
        marked = [each for each in listed if all(isinstance(each.get(name), str) for name in _REFERENCE_FIELDS)]
        references = [each for each in references if _name(each) in map(_name, marked)] if candidate.stored else marked
    current = entries(live, "metadata", "ownerReferences")
    is_controlled = any(each.get("controller") for each in current)
    absent = (each for each in references if _name(each) not in map(_name, current))
    return [each for each in absent if not (is_controlled and each.get("controller"))]


def awaits_owners(live: Object) -> bool:
    return AWAITED_OWNERS in _annotations(live)


def may_own(
    candidate: Candidate, reference: Object, owner: Object, backup_id: str, find: FindOwner = lambda _: None
) -> bool:
    """Return whether to link the owner. Data goes only to a safe one, and a copy's data not to the original's."""
    if candidate.key.resource not in _HOLD_DATA:
        return True
    owns_original = candidate.is_beside_original and not owner["metadata"].get("namespace")
    return not owns_original and is_safe_owner(reference, owner, backup_id, find)


def can_link_now(missing: list[Object], available: list[Object], live: Object | None) -> bool:
    """Return whether the object may get the `available` ones of its `missing` owners.

    An object lasts as long as any of its owners, so with only some of them it could be deleted sooner than the
    original. Jobs and pods are not waited for, because they end anyway.
    """
    awaited = (each for each in missing if each not in available and each["kind"] not in ("Job", "Pod"))
    return bool(available) and (bool(dig(live, "metadata", "ownerReferences")) or not any(awaited))


def is_safe_owner(reference: Object, owner: Object, backup_id: str, find: FindOwner = lambda _: None) -> bool:
    """Return whether this is the backup's owner, not a successor with its name, and does not end with a Job."""
    is_same = owner["metadata"]["uid"] == reference.get("uid") or is_restored_from(owner, backup_id)
    return is_same and reference.get("kind") != "Job" and not _descends_from_job(owner, find)


def _descends_from_job(live: Object, find: FindOwner) -> bool:
    """Follow the owners as far as the user may read them."""
    pending, seen = list(entries(live, "metadata", "ownerReferences")), set()
    while pending:
        if (reference := pending.pop()).get("kind") == "Job":
            return True
        if _name(reference) not in seen:
            seen.add(_name(reference))
            owner = none_on("kubernetes_forbidden", partial(find, reference))
            pending += entries(owner or {}, "metadata", "ownerReferences")
    return False


def untrimming_patch(candidate: Candidate, live: Object) -> Object | None:
    """Return a patch that adds the subjects or the default marker that Holdfast left out of a dependency.

    Return None if there is nothing to add, or if someone has edited those fields since.
    """
    wanted = candidate.manifest
    if _annotations(live).get(TRIMMED) != _digest(live) or not wanted or wanted.get("roleRef") != live.get("roleRef"):
        return None
    subjects, current = entries(wanted, "subjects"), entries(live, "subjects")
    patch: Object = {}
    markers: Object = {}
    if any(each not in current for each in subjects):
        patch["subjects"] = [*subjects, *(each for each in current if each not in subjects)]
    if not candidate.needed_by:
        markers = {name: value for name, value in _annotations(wanted).items() if name in DEFAULT_MARKERS}
        patch |= {"globalDefault": True} if wanted.get("globalDefault") else {}
    if not (patch or markers):
        return None
    mark = _digest(live | patch) if candidate.is_trimmed else None
    metadata = {"annotations": markers | {TRIMMED: mark}, "resourceVersion": live["metadata"]["resourceVersion"]}
    return patch | {"metadata": metadata}


def _trimmable(obj: Object) -> list[object]:
    markers = (_annotations(obj).get(each) for each in DEFAULT_MARKERS)
    subjects = [[each.get(name) or "" for name in ("kind", "namespace", "name")] for each in entries(obj, "subjects")]
    return [subjects, bool(obj.get("globalDefault")), *markers]


def _digest(obj: Object) -> str:
    return hashlib.sha256(json.dumps(_trimmable(obj)).encode()).hexdigest()[:16]


def _annotations(obj: Object) -> Object:
    return dig(obj, "metadata", "annotations") or {}


def _name(reference: Object) -> tuple[object, object]:
    return reference.get("kind"), reference.get("name")
