"""Select what an incident deleted, and tell the approver what a restore from before it does not bring back.

The warnings:

- `earlier_deletions`: Related objects were deleted in the hour before, as when `helm uninstall` precedes the deletion
  of its namespace. The hint's command includes them.
- `backup_has_more`: The last backup has objects in these namespaces that were already gone at the point.
- `deletions_left_out`: Your selection omits some of the incident's objects, or they were created after it began.
- `objects_recreated`: New objects have taken the place of deleted ones. `--overwrite` puts back the former contents.
- `selection_widened`: The incident has too many objects to list (about 500, apart from whole namespaces), so they are
  selected by kind.

In the HTTP API, `objects.deleted_with` selects what an incident deleted.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import UTC

from holdfast.backup.rules.encryption_keys import bundled_keys, needed_keys
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.times import format_time
from holdfast.continuous.rules.changes import helm_record
from holdfast.continuous.rules.incident_text import name_objects, selection_options
from holdfast.continuous.rules.incidents import home_of, is_generated_name
from holdfast.errors import InvalidInputError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.continuous import DeletedObjects, RecoveryPoint, RecoveryTarget
from holdfast.models.object_restore import ObjectRequest, PlannedObject
from holdfast.models.plan import Finding, warn
from holdfast.objects.rules.generated import ROUTINE_RESOURCES
from holdfast.objects.rules.key_patterns import matches_key
from holdfast.objects.rules.summary import format_names


def deleted_name(target: RecoveryTarget) -> str:
    """Return the object of --before-deletion as KIND/NAME or KIND/NAMESPACE/NAME."""
    kind, _, name = (target.before_deletion or "").partition("/")
    return "/".join(filter(None, (kind, target.namespace, name)))


def uses_encryption(backup: ChosenBackup) -> bool:
    """Return whether the cluster encrypts objects, so that an advised restore needs --decrypt."""
    return bool(bundled_keys(backup.manifest) or needed_keys(backup.verified))


def with_deleted_keys(request: ObjectRequest, point: RecoveryPoint | None) -> ObjectRequest:
    """Resolve `deleted_with`. Raises InvalidInputError `input_invalid` if the point does not say what was deleted."""
    if not request.deleted_with:
        return request
    if point is None or point.deleted is None:
        text = f"it is unknown what was deleted with {request.deleted_with}"
        raise InvalidInputError("input_invalid", text, hint="Select the objects with -n, -A or KIND/NAME.")
    return request.model_copy(update={"deleted_keys": keys_to_restore(point.deleted, overwrite=request.overwrite)})


def keys_to_restore(deleted: DeletedObjects, *, overwrite: bool) -> tuple[str, ...]:
    """Raises InvalidInputError `input_invalid` if objects that the incident did not touch could be overwritten."""
    if deleted.is_widened and overwrite:
        text = "the deleted objects are too many to list, so --overwrite could also revert others"
        raise InvalidInputError(
            "input_invalid", text, hint="Omit --overwrite, or select the objects with -n and --kind."
        )
    return deleted.keys


def omission_warnings(
    point: RecoveryPoint,
    target: RecoveryTarget,
    request: ObjectRequest,
    selected: Collection[ParsedKey],
    at_point: Collection[ParsedKey],
    in_base: Iterable[ParsedKey],
) -> Iterator[Finding]:
    """Name what is not restored, although the incident or an earlier one deleted it, or the last backup has it."""
    if (deleted := point.deleted) is None:
        return
    restore, options = (
        f"holdfast object restore {point.cluster_id}",
        " --decrypt --wait" if request.decrypt else " --wait",
    )
    patterns = frozenset(deleted.keys)
    omitted = sorted(key for key in at_point if key not in selected and _matters(key) and matches_key(patterns, key))
    if omitted:
        verb = "may have deleted" if deleted.is_widened else "deleted"
        yield warn(
            "deletions_left_out",
            f"the selection leaves out what the same incident {verb}: {name_objects(omitted)}",
            f"To restore all of it: {restore} --before-deletion {shlex.quote(deleted_name(target))}{options}",
        )
    if request.deleted_with:
        yield from incident_limits(deleted, f"holdfast timeline {point.cluster_id}")
    if earlier := deleted.earlier:
        yield warn(
            "earlier_deletions",
            f"not restored, because deleted earlier, from {format_time(earlier.at, UTC)}: {earlier.summary}",
            f"To include them: {restore} --revision {earlier.revision} {earlier.selection}{options}",
        )
    namespaces = set(map(home_of, selected)) - {""}
    releases = {record[0] for record in map(helm_record, at_point) if record}
    related = (key for key in in_base if key.namespace in namespaces or matches_key(patterns, key))
    gone = (key for key in related if key not in at_point and _matters(key))
    if lacking := sorted(key for key in gone if not ((record := helm_record(key)) and record[0] in releases)):
        yield warn(
            "backup_has_more",
            f"backup {point.base} has related objects that were already gone at this point: {name_objects(lacking)}",
            f"If they are still missing afterwards: {restore} {point.base} {selection_options(lacking)}{options}",
        )


def incident_limits(deleted: DeletedObjects, list_command: str) -> Iterator[Finding]:
    """Warn where the selection is not exactly what the incident deleted."""
    if deleted.is_widened:
        text = "the deleted objects are too many to list, so others of their kinds are restored too if they are missing"
        yield warn("selection_widened", text, "Review the objects that are created.")
    if deleted.too_young:
        text = f"not restored, because created after the deletions had begun: {deleted.too_young}"
        yield warn("deletions_left_out", text, f"Find the commands that restore them: {list_command}")


def recreation_warnings(request: ObjectRequest, items: Sequence[PlannedObject]) -> Iterator[Finding]:
    """Warn about deleted objects whose place is taken. A plan that writes nothing says so in its refusal."""
    kept = (each for each in items if each.action == "keep" and not each.needed_by and each.kind != "Namespace")
    taken = [each for each in kept if each.state == "present" or (each.state == "newer" and each.fields)]
    if taken and request.deleted_with and not request.overwrite and any(each.writes for each in items):
        text = f"keeps what exists again, and differs or cannot be compared: {format_names(taken)}"
        yield warn("objects_recreated", text, "To put back their former contents, add --overwrite.")


def _matters(key: ParsedKey) -> bool:
    return key.resource not in ROUTINE_RESOURCES and not is_generated_name(key)
