"""Decide what happens to each selected object, given the state of the live cluster."""

from collections.abc import Collection, Sequence
from typing import Any, Protocol

from holdfast.models.object_restore import ObjectAction, ObjectRequest, ObjectState, PlannedObject
from holdfast.objects.etcd_key import ParsedKey
from holdfast.objects.key_names import is_plain_name, missing_keys
from holdfast.planning.object_restore.candidates import CRD_GROUP_KIND, Candidate, Obstacle, undecodable_obstacle
from holdfast.planning.object_restore.comparison import differences, version_of
from holdfast.planning.object_restore.generated import GeneratedObjects
from holdfast.planning.object_restore.manifest import RESTORED_FROM, Object
from holdfast.planning.object_restore.opaque import is_wire_compatible
from holdfast.planning.object_restore.versions import convert

_MAX_FIELDS = 10


class ClusterView(Protocol):
    """Read-only facts about the live cluster."""

    def served_version(self, candidate: Candidate) -> str:
        """Return the API version in which the object can be written, or ""."""

    def current(self, candidate: Candidate) -> Object | None:
        """Return the live object with the same kind and name."""

    def owner(self, namespace: str, reference: Object) -> Object | None:
        """Return the live owner with this kind and name, unless it is being deleted."""


def decide(
    candidates: Sequence[Candidate], cluster: ClusterView, request: ObjectRequest, keys: Collection[str] | None
) -> tuple[PlannedObject, ...]:
    """Return one decision per candidate. `keys` are the backup's encryption keys, or None if they are not known."""
    return tuple(map(_Decider(candidates, cluster, request, keys).decide, candidates))


def desired_manifest(candidate: Candidate, item: PlannedObject, api_version: str) -> Object:
    """Return the manifest with the adjustments that the plan decided on."""
    manifest = convert(candidate.manifest, api_version)
    if item.new_volume:
        manifest["spec"].pop("volumeName", None)
    return manifest


def with_origin(body: Object, backup_id: str) -> Object:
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
    ) -> None:
        self._cluster, self._request, self._keys = cluster, request, keys
        self._selected = {each.key: each for each in candidates}
        self._definitions = {each.key.name for each in candidates if each.group_kind == CRD_GROUP_KIND}
        self._generated = GeneratedObjects(candidates, cluster.owner)

    def decide(self, candidate: Candidate) -> PlannedObject:
        if reason := self._generated.skip_reason(candidate):
            return self._item(candidate, "unchecked", "skip", reason=reason)
        live = self._cluster.current(candidate)
        if candidate.group_kind == "PersistentVolume" and (volume := self._decide_volume(candidate, live)):
            return volume
        if live is None:
            return self._decide_write(candidate, "missing", "create", **self._claim_details(candidate))
        if live["metadata"].get("deletionTimestamp"):
            reason = "is being deleted; restore it when it is gone"
            return self._item(candidate, "present", "blocked", code="object_terminating", reason=reason)
        return self._decide_existing(candidate, live)

    def _decide_existing(self, candidate: Candidate, live: Object) -> PlannedObject:
        state: ObjectState = "present"
        fields: tuple[str, ...] = ()
        if candidate.manifest and not (candidate.obstacle or candidate.opaque):
            fields = differences(convert(candidate.manifest, live["apiVersion"]), live)[:_MAX_FIELDS]
            if not fields:
                return self._item(candidate, "unchanged", "keep")
            state = "different" if live["metadata"].get("uid") == candidate.metadata.get("uid") else "newer"
        if candidate.is_dependency or not self._request.overwrite:
            return self._item(candidate, state, "keep", fields=fields)
        return self._decide_write(candidate, state, "overwrite", fields=fields, live_version=version_of(live))

    def _decide_write(
        self, candidate: Candidate, state: ObjectState, action: ObjectAction, **details: Any
    ) -> PlannedObject:
        version = self._cluster.served_version(candidate)
        if not version and candidate.key.resource in self._definitions:
            version = candidate.api_version
        obstacle = candidate.obstacle or self._undecryptable(candidate) or (None if version else _unserved(candidate))
        if candidate.opaque and not (action == "create" and is_wire_compatible(candidate.api_version, version)):
            obstacle = obstacle or undecodable_obstacle(candidate)
        if obstacle:
            return self._item(candidate, state, "blocked", code=obstacle.code, reason=obstacle.reason)
        if candidate.api_version not in ("", version):
            details.setdefault("reason", f"converted from {candidate.api_version}")
        return self._item(candidate, state, action, api_version=version, **details)

    def _undecryptable(self, candidate: Candidate) -> Obstacle | None:
        key = candidate.encryption
        if not key:
            return None
        if key.startswith("kms:") or (
            self._keys is not None and is_plain_name(key) and missing_keys([key], self._keys)
        ):
            return Obstacle("object_key_missing", f"encrypted with {key}, which is not in the backup's secrets bundle")
        return None if self._request.decrypt else Obstacle("object_encrypted", f"encrypted with {key}; add --decrypt")

    def _decide_volume(self, volume: Candidate, live: Object | None) -> PlannedObject | None:
        """Decide what to do with a PersistentVolume whose claim is restored. Return None if the general rules apply."""
        reference = volume.spec.get("claimRef", {})
        claim = self._selected.get(
            ParsedKey("persistentvolumeclaims", reference.get("namespace"), reference.get("name"))
        )
        if claim is None or not volume.is_dependency:
            return None
        if self._generated.skip_reason(claim) or self._cluster.current(claim):
            return self._item(volume, "unchecked", "skip", reason="its claim is not recreated")
        if reason := _why_lost(volume, live):
            return self._item(volume, "present" if live else "missing", "lost", code="volume_lost", reason=reason)
        if live and live["spec"].get("claimRef", {}).get("uid"):
            reason = f"released; reserved again for {claim.key.name}"
            return self._decide_write(volume, "different", "rebind", reason=reason, live_version=version_of(live))
        return None

    def _claim_details(self, claim: Candidate) -> dict[str, Any]:
        if claim.group_kind != "PersistentVolumeClaim" or not (name := claim.spec.get("volumeName")):
            return {}
        volume = self._selected.get(ParsedKey("persistentvolumes", "", name))
        if volume and not (volume.is_dependency and _why_lost(volume, self._cluster.current(volume))):
            return {}
        return {"new_volume": True, "reason": f"without its data: volume {name} is gone"}

    @staticmethod
    def _item(candidate: Candidate, state: ObjectState, action: ObjectAction, **details: Any) -> PlannedObject:
        _, namespace, name = candidate.key
        return PlannedObject(kind=candidate.kind, namespace=namespace, name=name, state=state, action=action, **details)


def _why_lost(volume: Candidate, live: Object | None) -> str:
    """Return why a deleted claim cannot be bound to its old volume again, or ""."""
    spec = live["spec"] if live else volume.spec
    claim, former = spec.get("claimRef", {}), volume.spec.get("claimRef", {})
    if claim and any(claim.get(name) != former.get(name) for name in ("namespace", "name")):
        return f"now belongs to claim {claim.get('namespace')}/{claim.get('name')}"
    if claim.get("uid") and spec.get("persistentVolumeReclaimPolicy") == "Delete":
        return f"reclaim policy Delete: its disk {'is being' if live else 'was'} deleted with the claim"
    return ""


def _unserved(candidate: Candidate) -> Obstacle:
    reason = " ".join(f"the cluster does not serve {candidate.api_version} {candidate.kind}".split())
    if "." in candidate.key.resource:
        reason += f"; restore crd/{candidate.key.resource} first"
    return Obstacle("object_version_unserved", reason)
