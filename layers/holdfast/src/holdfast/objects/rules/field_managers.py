"""Give an object's fields back to the managers that owned them, so that Helm and server-side apply keep working."""

import json
from collections.abc import Mapping

from holdfast.objects.rules.manifest import Object
from holdfast.objects.rules.workloads import entries, held_back_ordinals

HOLDFAST = "holdfast"
_OURS = (HOLDFAST, "Update", None)


def restored_managers(stored: Object, live: Object, new_uids: Mapping[str, str]) -> list[Object] | None:
    """Return `metadata.managedFields` for a written object, or None if there is nothing to change.

    The API server assigns every field that a request changes to the request's manager, so these entries take a request
    of their own. `new_uids` maps the owners' former uids to their current ones.
    """
    text = json.dumps([each for each in entries(stored, "metadata", "managedFields") if not _is_status(each)])
    for old, new in new_uids.items():
        text = text.replace(old, new)
    former = [
        each | {"apiVersion": live["apiVersion"]} if each.get("apiVersion") == stored["apiVersion"] else each
        for each in json.loads(text)
    ]
    current = entries(live, "metadata", "managedFields")
    # The API server does not track the patches of an object without managers, such as an empty ServiceAccount.
    if not former or (current and _OURS not in map(_identity, current)):
        return None
    replaced = {*map(_identity, former), _OURS}
    return [*former, *(each for each in current if _identity(each) not in replaced)]


def lacks_managers(stored: Object, live: Object) -> bool:
    """Return whether Holdfast still owns the fields that it wrote. `stored` is empty if it is encrypted."""
    current = set(map(_identity, entries(live, "metadata", "managedFields")))
    if not stored:
        return _OURS in current
    restored = restored_managers(stored, live, {})
    return restored is not None and set(map(_identity, restored)) != current


def creating_manager(stored: Object) -> str:
    """Return the manager in whose name to create an object and to add its owners.

    If one client's updates owned all its fields, writing in that name saves the request that gives them back.
    """
    # Until its revision is restored too, a later run must be able to tell that such a StatefulSet is unfinished.
    is_mid_rollout = stored.get("kind") == "StatefulSet" and bool(held_back_ordinals(stored))
    match [_identity(each) for each in entries(stored, "metadata", "managedFields") if not _is_status(each)]:
        case [(str(name), "Update", None)] if name and not is_mid_rollout:
            return name
    return HOLDFAST


def _is_status(entry: Object) -> bool:
    return entry.get("subresource") == "status"


def _identity(entry: Object) -> tuple[object, ...]:
    return entry.get("manager"), entry.get("operation"), entry.get("subresource") or None
