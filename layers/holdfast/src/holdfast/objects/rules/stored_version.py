"""Overwriting a custom resource whose kind is now stored in another API version than the backup has.

The API server drops what the version of a write cannot express. Such fields are invisible in that version, so they
would be missing from the plan and from the saved copy.
"""

from holdfast.common.text.name_lists import join_first
from holdfast.objects.rules.candidates import Obstacle
from holdfast.objects.rules.comparison import removals
from holdfast.objects.rules.manifest import Object, dig, manifest_of
from holdfast.objects.rules.workloads import entries


def storage_version(definition: Object) -> str:
    """Return the API version in which a CustomResourceDefinition stores its objects."""
    names = (each.get("name") for each in entries(definition, "spec", "versions") if each.get("storage"))
    return f"{dig(definition, 'spec', 'group')}/{next(names, '')}"


def converts_by_name(definition: Object) -> bool:
    """Return whether an object is converted by changing its `apiVersion` alone, as opposed to by a webhook."""
    return dig(definition, "spec", "conversion", "strategy") in (None, "None")


def hidden_fields(live: Object, stored: Object) -> tuple[str, ...]:
    """Return the paths that an object has in its stored version, but not in the version of `live`."""
    return removals(manifest_of(live), stored)


def hidden_fields_obstacle(live: Object, stored: Object | None) -> Obstacle | None:
    """Return what blocks an overwrite in the version of `live`. `stored` is None if that is the stored version."""
    if stored is None or not (paths := hidden_fields(live, stored)):
        return None
    cause = f"is stored as {stored['apiVersion']}, and the backup's version lacks {join_first(paths, 3)}"
    return Obstacle("object_unsafe", f"{cause}; use holdfast object extract, and convert the manifest")
