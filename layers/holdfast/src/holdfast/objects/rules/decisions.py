"""Decide what happens to each selected object, given the state of the live cluster.

In a plan's JSON, an object's `state` is `missing`, `unchanged`, `different`, `newer` (recreated) or `present` (cannot
be compared).
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import deepcopy
from functools import cached_property, partial
from typing import Any, Protocol

from holdfast.errors import PermanentError, TransientError, none_on
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.key_names import is_plain_name, missing_keys
from holdfast.models.object_restore import ObjectAction, ObjectLack, ObjectRequest, ObjectState, PlannedObject
from holdfast.objects.rules.candidates import Candidate, Obstacle, undecodable_obstacle
from holdfast.objects.rules.comparison import differences, removals, version_of
from holdfast.objects.rules.completion import (
    awaits_owners,
    can_link_now,
    is_restored_from,
    may_own,
    missing_owners,
    untrimming_patch,
)
from holdfast.objects.rules.dependencies import DEFINITIONS, drop_default_marker
from holdfast.objects.rules.dependent_claims import DependentClaims
from holdfast.objects.rules.field_managers import lacks_managers
from holdfast.objects.rules.generated import GeneratedObjects, is_empty_default_account
from holdfast.objects.rules.helm_history import OTHER_HISTORY, HelmHistories
from holdfast.objects.rules.manifest import RESTORED_FROM, Object, dig, manifest_of
from holdfast.objects.rules.opaque import is_wire_compatible
from holdfast.objects.rules.outside import HELD_BACK
from holdfast.objects.rules.provider import PROVIDER_MANAGED
from holdfast.objects.rules.readiness import was_ready
from holdfast.objects.rules.rejections import CONVERSION_UNAVAILABLE, awaited_in
from holdfast.objects.rules.safeguards import SafeWrite, safeguard, unreserved_volume
from holdfast.objects.rules.stored_version import hidden_fields_obstacle
from holdfast.objects.rules.terminating import TERMINATING
from holdfast.objects.rules.versions import convert
from holdfast.objects.rules.workloads import runs_to_completion

_MAX_FIELDS = 25
_CLAIMS, _VOLUMES = "persistentvolumeclaims", "persistentvolumes"


class ClusterView(Protocol):
    """Read-only facts about the live cluster. Reads may raise TransientError `conversion_unavailable`."""

    def served_version(self, candidate: Candidate) -> str:
        """Return the API version in which the object can be written, or ""."""

    def current(self, candidate: Candidate) -> Object | None:
        """Return the live object with the same kind and name."""

    def as_stored(self, candidate: Candidate) -> Object | None:
        """Return the live object in the API version that it is stored in, if `current` returns another version."""

    def owner(self, namespace: str, reference: Object) -> Object | None:
        """Return the live owner with this kind and name, unless it is being deleted."""

    def neighbours(self, api_version: str, kind: str, namespace: str, name: str) -> Iterable[Object]:
        """Return the live objects of a kind in a namespace: all of them, or the one with this name."""


def decide(
    candidates: Sequence[Candidate],
    cluster: ClusterView,
    request: ObjectRequest,
    keys: Collection[str] | None,
    helm: HelmHistories | None = None,
    context: Sequence[Candidate] = (),
    backup_id: str = "",
) -> tuple[PlannedObject, ...]:
    """Return one decision per candidate. `keys` are the backup's encryption keys, or None if they are not known.

    `context` has the related objects in other parts of the selection. Objects that were restored from `backup_id` are
    completed if they are not done.
    """
    return tuple(map(_Decider((*candidates, *context), cluster, request, keys, helm, backup_id).decide, candidates))


def desired_manifest(candidate: Candidate, item: PlannedObject, api_version: str) -> Object:
    """Return the manifest with the adjustments that the plan decided on. `safeguard` may change it further."""
    manifest = convert(candidate.manifest, api_version)
    if item.new_volume:
        manifest["spec"].pop("volumeName", None)
    if item.needed_by:
        drop_default_marker(manifest)
    return manifest


def with_origin(body: Object, backup_id: str | None) -> Object:
    """Return a manifest or patch with a label that names the backup."""
    labels = body["metadata"].get("labels", {}) | {RESTORED_FROM: backup_id}
    return body | {"metadata": body["metadata"] | {"labels": labels}}


class _Decider:
    def __init__(
        self,
        candidates: Sequence[Candidate],
        cluster: ClusterView,
        request: ObjectRequest,
        keys: Collection[str] | None,
        helm: HelmHistories | None,
        backup_id: str,
    ) -> None:
        self._backup_id = backup_id
        self._cluster, self._request, self._keys, self._helm = cluster, request, keys, helm
        self._selected = {each.key: each for each in candidates}
        self._claims = {each.spec.get("volumeName"): each for each in candidates if each.key.resource == _CLAIMS}
        self._generated = GeneratedObjects(candidates, cluster.owner)
        self._dependent_claims = DependentClaims(cluster.neighbours)
        self._decided: dict[ParsedKey, PlannedObject] = {}

    def decide(self, candidate: Candidate) -> PlannedObject:
        if candidate.key not in self._decided:
            try:
                item = self._decide_dependency(candidate) if candidate.needed_by else self._decide(candidate)
                item = self._with_completion(candidate, item)
            except TransientError as error:
                if error.code != CONVERSION_UNAVAILABLE:
                    raise
                item = self._decide_unreadable(candidate, awaited_in(error.message))
            self._decided[candidate.key] = item
            if (ready := was_ready(candidate)) is not None and (version := self._version_to_check(candidate, item)):
                self._decided[candidate.key] = item.model_copy(update={"was_ready": ready, "api_version": version})
        return self._decided[candidate.key]

    def _with_completion(self, candidate: Candidate, item: PlannedObject) -> PlannedObject:
        """Add what an earlier run left undone. That run may have written what this one would skip."""
        if item.action == "skip":
            is_managed = self._generated.rollout_part_of(candidate) or self._generated.is_left_to_owner(candidate)
            is_volume = self._is_implied_volume(candidate) and not candidate.is_copy
            if item.code or not (is_managed or is_volume):
                return item
        elif item.action not in ("keep", "overwrite"):
            return item
        if not self._backup_id or self._request.undo or candidate.obstacle or self._undecryptable(candidate):
            return item
        live = self._cluster.current(candidate)
        if not live or live["metadata"].get("deletionTimestamp") or not (lacks := tuple(self._lacks(candidate, live))):
            return item
        action, reason = "overwrite" if item.writes else "complete", "" if item.action == "skip" else item.reason
        return item.model_copy(update={"action": action, "reason": reason, "lacks": lacks})

    def _lacks(self, candidate: Candidate, live: Object) -> Iterator[ObjectLack]:
        if untrimming_patch(candidate, live):
            yield "contents"
        if is_restored_from(live, self._backup_id):
            missing = missing_owners(candidate, live)
            available = [each for each in missing if self._can_link(candidate, each)]
            # If a controller has adopted the object, the annotation must still go, or it would undo a later release.
            if can_link_now(missing, available, live) or (awaits_owners(live) and not missing):
                yield "owners"
            if lacks_managers(candidate.stored, live):
                yield "managers"

    def _can_link(self, candidate: Candidate, reference: Object) -> bool:
        """Return whether the owner exists or is about to, or may do so behind a webhook that is still starting."""
        try:
            find = partial(self._cluster.owner, candidate.key.namespace)
            if owner := find(reference):
                return may_own(candidate, reference, owner, self._backup_id, find)
        except TransientError as error:
            if error.code != CONVERSION_UNAVAILABLE:
                raise
            return True
        selected = self._generated.selected_owner(candidate, reference)
        return selected is not None and self.decide(selected).action == "create"

    def _decide_unreadable(self, candidate: Candidate, webhook: str) -> PlannedObject:
        """Decide without a kind whose conversion webhook is down. Creating a custom resource replaces nothing."""
        if reason := self._selected_only.skip_reason(candidate):
            return self._item(candidate, "unchecked", "skip", reason=reason)
        controllers = (each for each in candidate.owners if each.get("controller"))
        if "." in candidate.key.resource and not any(controllers) and not self._request.undo:
            return self._decide_write(candidate, "unchecked", "create", self._safeguard(candidate, None))
        reason = f"cannot be checked without {webhook}"
        return self._item(candidate, "unchecked", "blocked", code=CONVERSION_UNAVAILABLE, reason=reason)

    @cached_property
    def _selected_only(self) -> GeneratedObjects:
        return GeneratedObjects(self._selected.values())

    def _version_to_check(self, candidate: Candidate, item: PlannedObject) -> str:
        """Return the API version in which to check the object's readiness, or "" if something else stands for it."""
        if item.action == "blocked" or self._generated.rollout_owner(candidate):
            return ""
        if runs_to_completion(candidate.stored) and not item.writes:
            return ""  # it may have ended long ago
        if item.action == "skip":
            # An operator recreates the workloads of its custom resource, usually under the same names.
            owners = filter(None, (self._generated.selected_owner(candidate, each) for each in candidate.owners))
            is_operated = any("." in each.key.resource and self.decide(each).action != "skip" for each in owners)
            if not (is_operated and candidate.key.resource in ("daemonsets", "deployments", "statefulsets")):
                return ""
        return item.api_version or self._cluster.served_version(candidate)

    def _decide(self, candidate: Candidate) -> PlannedObject:
        if reason := self._generated.skip_reason(candidate):
            if candidate.is_held_back:
                details = {"code": HELD_BACK, "reason": reason, "api_version": candidate.api_version}
                return self._item(candidate, "unchecked", "skip", **details)
            if candidate.left_out:
                return self._item(candidate, "unchecked", "skip", code=PROVIDER_MANAGED, reason=reason)
            if self._generated.is_left_to_owner(candidate) and self._cluster.current(candidate) is None:
                return self._item(candidate, "missing", "skip", code="left_to_owner", reason=reason)
            return self._item(candidate, "unchecked", "skip", reason=reason)
        if self._helm and (reason := self._helm.conflict(candidate)):
            return self._item(candidate, "unchecked", "skip", code=OTHER_HISTORY, reason=reason)
        if (owner := self._generated.rollout_owner(candidate)) and not self.decide(owner).writes:
            return self._item(candidate, "unchecked", "skip", reason=f"managed by {owner.kind}/{owner.key.name}")
        if candidate.key.resource == _VOLUMES and candidate.is_copy:
            return self._item(candidate, "unchecked", "skip", reason="stays with the original")
        live = self._cluster.current(candidate)
        if live and live["metadata"].get("deletionTimestamp") and not self._is_implied_volume(candidate):
            return self._item(candidate, "present", "blocked", code=TERMINATING, reason="is being deleted")
        if candidate.key.resource == _VOLUMES and (volume := self._decide_volume(candidate, live)):
            return volume
        if live is None or _is_placeholder(candidate, live):
            return self._decide_missing(candidate)
        return self._decide_existing(candidate, live)

    def _decide_dependency(self, candidate: Candidate) -> PlannedObject:
        """Create a cluster-wide dependency if it is missing, and never change one that exists."""
        try:
            item = self._decide(candidate)
        except PermanentError as error:
            if error.code != "kubernetes_forbidden":
                raise
            reason = "the kubeconfig's user cannot check whether it exists"
            return self._item(candidate, "unchecked", "skip", code="dependency_missing", reason=reason)
        if item.state != "missing" or not (self._request.no_dependencies or item.code == "dependency_missing"):
            return item
        reason = item.reason if item.code == "dependency_missing" else "left out by --no-dependencies"
        return self._item(candidate, "missing", "skip", code="dependency_missing", reason=reason)

    @cached_property
    def _unreserved_volume(self) -> Obstacle | None:
        return unreserved_volume(self._selected.values(), self._cluster.neighbours)

    def _decide_missing(self, candidate: Candidate) -> PlannedObject:
        if candidate.is_copy and candidate.key.resource == _CLAIMS and (obstacle := self._unreserved_volume):
            return self._item(candidate, "missing", "blocked", **obstacle._asdict())
        safe = self._safeguard(candidate, None)
        if candidate.needed_by and drop_default_marker(deepcopy(candidate.manifest)):
            safe = safe._replace(notes=("not as the cluster's default",))
        safe = self._with_data_checked(candidate, safe, None)
        return self._decide_write(candidate, "missing", "create", safe, **self._claim_details(candidate))

    def _decide_existing(self, candidate: Candidate, live: Object) -> PlannedObject:
        state: ObjectState = "present"
        details: dict[str, Any] = {}
        safe = self._safeguard(candidate, live)
        if candidate.key.resource == _CLAIMS and (reason := self._why_recreated(candidate, live)):
            return self._item(candidate, "newer", "keep", code="claim_recreated", reason=reason)
        if safe.manifest and not (candidate.obstacle or candidate.opaque):
            fields = differences(safe.manifest, live)
            if not (fields or safe.notes):
                return self._item(candidate, "unchanged", "keep", reason=_why_released(live))
            state = "different" if live["metadata"].get("uid") == candidate.metadata.get("uid") else "newer"
            if not fields:
                return self._item(candidate, state, "keep", reason="; ".join(safe.notes))
            details = {
                "fields": fields[:_MAX_FIELDS],
                "more_fields": len(fields[_MAX_FIELDS:]),
                "removed_fields": len(removals(safe.manifest, live)),
            }
        if candidate.is_dependency or not (self._request.overwrite or self._request.undo):
            return self._item(candidate, state, "keep", **details)
        safe = self._with_data_checked(candidate, safe, live)
        return self._decide_write(candidate, state, "overwrite", safe, live_version=version_of(live), **details)

    def _with_data_checked(self, candidate: Candidate, safe: SafeWrite, live: Object | None) -> SafeWrite:
        """Apply the checks that read other objects, and are therefore made only for what will be written."""
        obstacle = safe.obstacle or self._dependent_claims.obstacle(safe.manifest, live)
        if live and not obstacle:
            obstacle = hidden_fields_obstacle(live, self._cluster.as_stored(candidate))
        return safe._replace(obstacle=obstacle)

    def _safeguard(self, candidate: Candidate, live: Object | None) -> SafeWrite:
        if not candidate.manifest or candidate.obstacle:
            return SafeWrite({})
        manifest = convert(candidate.manifest, live["apiVersion"]) if live else candidate.manifest
        return safeguard(manifest, live, self._cluster.neighbours)

    def _decide_write(
        self, candidate: Candidate, state: ObjectState, action: ObjectAction, safe: SafeWrite, **details: Any
    ) -> PlannedObject:
        version = self._cluster.served_version(candidate)
        if not version and self._is_being_defined(candidate):
            version = candidate.api_version
        obstacle = candidate.obstacle or self._undecryptable(candidate) or safe.obstacle
        obstacle = obstacle or (None if version or self._is_being_defined(candidate) else _unserved(candidate))
        if candidate.opaque and not (action == "create" and is_wire_compatible(candidate.api_version, version)):
            obstacle = obstacle or undecodable_obstacle(candidate)
        if obstacle:
            return self._item(candidate, state, "blocked", code=obstacle.code, reason=obstacle.reason)
        is_converted = candidate.api_version and not is_wire_compatible(candidate.api_version, version)
        converted = f"converted from {candidate.api_version}" if is_converted else ""
        reason = "; ".join(filter(None, (details.pop("reason", ""), *safe.notes, *candidate.notes, converted)))
        return self._item(candidate, state, action, api_version=version, reason=reason, **details)

    def _is_being_defined(self, candidate: Candidate) -> bool:
        definition = self._selected.get(ParsedKey(DEFINITIONS, "", candidate.key.resource))
        return definition is not None and self.decide(definition).writes

    def _undecryptable(self, candidate: Candidate) -> Obstacle | None:
        key = candidate.encryption
        if not key or self._request.undo:
            return None
        is_missing = self._keys is not None and is_plain_name(key) and missing_keys([key], self._keys)
        if key.startswith("kms:") or is_missing:
            return Obstacle("object_key_missing", f"encrypted with {key}, which is not in the backup's secrets bundle")
        return None if self._request.decrypt else Obstacle("object_encrypted", f"encrypted with {key}; add --decrypt")

    def _is_implied_volume(self, candidate: Candidate) -> bool:
        return candidate.key.resource == _VOLUMES and candidate.is_dependency

    def _decide_volume(self, volume: Candidate, live: Object | None) -> PlannedObject | None:
        """Decide what to do with a PersistentVolume whose claim is restored. Return None if the general rules apply."""
        claim = self._claims.get(volume.key.name)
        if claim is None:
            reason = "" if live else _why_lost(volume, None, None)
            if not reason or none_on("kubernetes_forbidden", lambda: self._is_still_claimed(volume)):
                return None
            return self._item(volume, "missing", "lost", code="volume_lost", reason=reason)
        if self._generated.skip_reason(claim) or not _needs_volume(self._cluster.current(claim), volume, live):
            reason = "its claim is not recreated"
            return self._item(volume, "unchecked", "skip", reason=reason) if volume.is_dependency else None
        if reason := _why_lost(volume, live, claim):
            return self._item(volume, "present" if live else "missing", "lost", code="volume_lost", reason=reason)
        if live and dig(live, "spec", "claimRef", "uid"):
            details = {"reason": f"released; reserved again for {claim.key.name}", "live_version": version_of(live)}
            return self._decide_write(volume, "different", "rebind", SafeWrite({}), **details)
        return None

    def _is_still_claimed(self, volume: Candidate) -> bool:
        """Kubernetes deletes a disk only after its claim, whatever happens to the PersistentVolume."""
        reference = volume.spec["claimRef"]
        claims = self._cluster.neighbours(
            "v1", "PersistentVolumeClaim", reference.get("namespace", ""), reference.get("name", "")
        )
        staying = (each["metadata"] for each in claims if not each["metadata"].get("deletionTimestamp"))
        return any(each.get("uid") == reference["uid"] for each in staying)

    def _claim_details(self, claim: Candidate) -> dict[str, Any]:
        if claim.original_volume:
            is_static = claim.spec.get("storageClassName") == "" or "selector" in claim.spec
            reason = "a copy; create a volume for it" if is_static else "a copy, with a new, empty volume"
            return {"new_volume": True, "code": "volume_empty", "reason": reason}
        if claim.group_kind != "PersistentVolumeClaim" or not (name := claim.spec.get("volumeName")):
            return {}
        volume = self._selected.get(ParsedKey(_VOLUMES, "", name))
        if volume and not _why_lost(volume, self._cluster.current(volume), claim):
            return {}
        reason = f"without its data: volume {name} is {'gone' if volume else 'left out'}"
        return {"new_volume": True, "code": "volume_empty", "reason": reason}

    def _why_recreated(self, claim: Candidate, live: Object) -> str:
        """Return what became of a claim's data if the live claim is not the one that held it, or ""."""
        name = claim.spec.get("volumeName")
        if not name or name == dig(live, "spec", "volumeName"):
            return ""
        volume = self._selected.get(ParsedKey(_VOLUMES, "", name))
        is_lost = volume and _why_lost(volume, self._cluster.current(volume), claim)
        return (
            f"was recreated; its former volume {name} is gone" if is_lost else f"was recreated; its data is on {name}"
        )

    @staticmethod
    def _item(candidate: Candidate, state: ObjectState, action: ObjectAction, **details: Any) -> PlannedObject:
        _, namespace, name = candidate.key
        identity = {"kind": candidate.kind, "namespace": namespace, "name": name, "needed_by": candidate.needed_by}
        return PlannedObject(**identity, state=state, action=action, **details)


def _is_placeholder(candidate: Candidate, live: Object) -> bool:
    """Return whether the live object is only the empty default ServiceAccount of a recreated namespace."""
    if candidate.key.resource != "serviceaccounts" or not candidate.manifest:
        return False
    is_new = live["metadata"].get("uid") != candidate.metadata.get("uid")
    return is_new and is_empty_default_account(manifest_of(live)) and not is_empty_default_account(candidate.manifest)


def _needs_volume(live_claim: Object | None, volume: Candidate, live_volume: Object | None) -> bool:
    """Return whether the claim is missing, or exists and waits for this very volume."""
    if live_claim is None:
        return True
    is_bound = dig(live_volume, "spec", "claimRef", "uid") == live_claim["metadata"].get("uid")
    names_volume = dig(live_claim, "spec", "volumeName") == volume.key.name
    return names_volume and not (is_bound or live_claim["metadata"].get("deletionTimestamp"))


def _why_lost(volume: Candidate, live: Object | None, claim: Candidate | None) -> str:
    """Return why a deleted claim cannot be bound to its old volume again, or ""."""
    if live is None and volume.requested_by_name:
        return ""  # by naming a deleted volume, the user vouches that its disk exists
    spec = live["spec"] if live else volume.spec
    reference, policy = spec.get("claimRef") or {}, spec.get("persistentVolumeReclaimPolicy", "Retain")
    if claim and reference and (reference.get("namespace"), reference.get("name")) != claim.key[1:]:
        return f"now belongs to claim {reference.get('namespace')}/{reference.get('name')}"
    if reference.get("uid") and policy != "Retain":
        return f"reclaim policy {policy}: its disk {'is being' if live else 'was'} deleted with the claim"
    return "is being deleted" if live and live["metadata"].get("deletionTimestamp") else ""


def _why_released(live: Object) -> str:
    if (live["kind"], dig(live, "status", "phase")) != ("PersistentVolume", "Released"):
        return ""
    return f"released; to bind it, restore it together with pvc/{dig(live, 'spec', 'claimRef', 'name')}"


def _unserved(candidate: Candidate) -> Obstacle:
    reason = " ".join(f"the cluster does not serve {candidate.api_version} {candidate.kind}".split())
    if "." in candidate.key.resource:
        reason += f"; restore crd/{candidate.key.resource} first"
    return Obstacle("object_version_unserved", reason)
