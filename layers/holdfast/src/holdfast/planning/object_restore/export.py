"""Export the manifests of selected objects as files for git or `kubectl apply`."""

import hashlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from holdfast.models.object_restore import ExtractedObject, ObjectRequest, PlannedObject
from holdfast.planning.object_restore.candidates import Candidate, restore_order, undecodable_obstacle
from holdfast.planning.object_restore.decisions import decide, desired_manifest
from holdfast.planning.object_restore.manifest import Object
from holdfast.planning.object_restore.versions import writable_versions

_MAX_STEM = 200


@dataclass(frozen=True)
class ExportedObject:
    """An exported object. If it is skipped, `file` is "" and `item` has the reason."""

    item: PlannedObject
    file: str = ""
    manifest: Object = field(default_factory=dict, repr=False)

    @property
    def entry(self) -> ExtractedObject:
        return ExtractedObject.model_validate(self.item.model_dump() | {"file": self.file})


def export(
    candidates: Sequence[Candidate], request: ObjectRequest, *, include_secrets: bool
) -> Iterator[ExportedObject]:
    """Yield the objects that a restore into an empty, up-to-date cluster would create.

    Secrets are skipped unless `include_secrets` is true.
    """
    for candidate, item in zip(candidates, decide(candidates, _EmptyCluster(), request, None), strict=True):
        if not include_secrets and item.action != "skip" and candidate.key.resource == "secrets":
            yield ExportedObject(
                item.model_copy(update={"action": "skip", "code": "", "reason": "add --reveal to include Secrets"})
            )
        elif item.writes and candidate.opaque:
            yield ExportedObject(
                item.model_copy(update={"action": "blocked", **undecodable_obstacle(candidate)._asdict()})
            )
        elif item.writes:
            yield ExportedObject(item, _file_name(candidate), desired_manifest(candidate, item, item.api_version))
        else:
            yield ExportedObject(item)


def _file_name(candidate: Candidate) -> str:
    """Return a name that is safe on every file system. Sorting by name gives the order for `kubectl apply`."""
    rank, key = restore_order(candidate)
    parts = [each for each in key if each]
    stem = "_".join(re.sub(r"[^a-z0-9.-]", "-", each) for each in parts)[:_MAX_STEM]
    if stem != "_".join(parts):
        stem += f"_{hashlib.sha256('/'.join(key).encode()).hexdigest()[:8]}"
    return f"{rank:02}_{stem}.yaml"


class _EmptyCluster:
    def served_version(self, candidate: Candidate) -> str:
        return writable_versions(candidate.api_version, candidate.kind)[-1]

    def current(self, candidate: Candidate) -> None:
        del candidate

    def owner(self, namespace: str, reference: Object) -> None:
        del namespace, reference
