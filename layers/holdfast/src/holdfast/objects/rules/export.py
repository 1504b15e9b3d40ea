"""Export the manifests of selected objects as files for git or `kubectl apply`."""

import hashlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from holdfast.formats.kubernetes.masking import holds_secrets
from holdfast.models.object_restore import ExtractedObject, ObjectRequest, PlannedObject
from holdfast.models.plan import Finding
from holdfast.objects.rules.candidates import Candidate, restore_order, undecodable_obstacle
from holdfast.objects.rules.decisions import ClusterView, decide, desired_manifest
from holdfast.objects.rules.generated import GeneratedObjects
from holdfast.objects.rules.manifest import Object, manifest_of
from holdfast.objects.rules.outside import outside_warnings
from holdfast.objects.rules.safeguards import safeguard
from holdfast.objects.rules.side_effects import export_limits
from holdfast.objects.rules.summary import request_notes, selection_warnings, unmatched_warnings
from holdfast.objects.rules.versions import version_served

# Applying these could downgrade or widen what the cluster already has, so they are kept apart.
DEPENDENCIES_FOLDER = "dependencies"
_MAX_STEM = 200


@dataclass(frozen=True)
class ExportedObject:
    """An exported object. If it is skipped, `file` is "" and `item` has the reason."""

    item: PlannedObject
    file: str = ""
    manifest: Object = field(default_factory=dict, repr=False)

    @property
    def is_dependency(self) -> bool:
        return self.file.startswith(f"{DEPENDENCIES_FOLDER}/")

    @property
    def entry(self) -> ExtractedObject:
        return ExtractedObject.model_validate(self.item.model_dump() | {"file": self.file})


def export(
    candidates: Sequence[Candidate],
    request: ObjectRequest,
    *,
    include_secrets: bool,
    known: ClusterView | None = None,
    context: Sequence[Candidate] = (),
    served: frozenset[str] = frozenset(),
) -> Iterator[ExportedObject]:
    """Yield the objects that a restore into an empty cluster would create, or write into a `known` one.

    Objects that hold secrets are skipped unless `include_secrets` is true. `context` is as for `decide`. `served`
    are the API versions of the empty cluster.
    """
    cluster: ClusterView = known or _EmptyCluster(served)
    generated = GeneratedObjects((*candidates, *context))
    for candidate, item in zip(candidates, decide(candidates, cluster, request, None, context=context), strict=True):
        if (owner := generated.rollout_owner(candidate)) and not candidate.requested_by_name:
            reason = f"managed by {owner.kind}/{owner.key.name}"
            yield ExportedObject(item.model_copy(update={"action": "skip", "reason": reason}))
            continue
        is_secret = candidate.key.resource == "secrets" or holds_secrets(candidate.manifest)
        if not include_secrets and item.action != "skip" and is_secret:
            yield ExportedObject(
                item.model_copy(
                    update={"action": "skip", "code": "", "reason": "holds secrets; add --reveal to include it"}
                )
            )
        elif item.writes and candidate.opaque:
            yield ExportedObject(
                item.model_copy(update={"action": "blocked", **undecodable_obstacle(candidate)._asdict()})
            )
        elif item.action == "rebind":
            yield ExportedObject(item, _file_name(candidate), _unbound(cluster.current(candidate) or candidate.stored))
        elif item.writes:
            manifest = desired_manifest(candidate, item, item.api_version)
            yield ExportedObject(
                item,
                _file_name(candidate),
                safeguard(manifest, cluster.current(candidate), cluster.neighbours).manifest,
            )
        else:
            yield ExportedObject(item)


def _unbound(volume: Object) -> Object:
    """Return a manifest that frees a released volume for its claim, and that is rejected if the volume has changed."""
    manifest = manifest_of(volume)
    manifest["metadata"]["resourceVersion"] = volume["metadata"]["resourceVersion"]
    manifest["spec"]["claimRef"] |= {"uid": None, "resourceVersion": None}  # kubectl apply removes a null
    return manifest


def export_warnings(
    cluster_id: str,
    request: ObjectRequest,
    candidates: Sequence[Candidate],
    exported: Sequence[ExportedObject],
    encrypted_count: int,
    unmatched: Sequence[str] = (),
) -> Iterator[Finding]:
    yield from unmatched_warnings(unmatched)
    yield from outside_warnings(request, [each.item for each in exported])
    yield from request_notes(request, candidates)
    yield from selection_warnings(cluster_id, candidates, encrypted_count)
    yield from export_limits([(candidate, each.item) for candidate, each in zip(candidates, exported, strict=True)])


def _file_name(candidate: Candidate) -> str:
    """Return a name that is safe on every file system. Sorting by name gives the order for `kubectl apply`."""
    rank, key = restore_order(candidate)
    parts = [each for each in key if each]
    stem = "_".join(re.sub(r"[^a-z0-9.-]", "-", each) for each in parts)[:_MAX_STEM]
    if stem != "_".join(parts):
        stem += f"_{hashlib.sha256('/'.join(key).encode()).hexdigest()[:8]}"
    return f"{DEPENDENCIES_FOLDER + '/' if candidate.needed_by else ''}{rank:02}_{stem}.yaml"


@dataclass(frozen=True)
class _EmptyCluster:
    served: frozenset[str]

    def served_version(self, candidate: Candidate) -> str:
        return version_served(candidate.api_version, self.served)

    def current(self, candidate: Candidate) -> None:
        del candidate

    def as_stored(self, candidate: Candidate) -> None:
        del candidate

    def owner(self, namespace: str, reference: Object) -> None:
        del namespace, reference

    def neighbours(self, api_version: str, kind: str, namespace: str, name: str) -> tuple[Object, ...]:
        del api_version, kind, namespace, name
        return ()
