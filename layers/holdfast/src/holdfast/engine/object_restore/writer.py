"""The API requests that restore one object. Each is safe to repeat: nothing is created or overwritten twice."""

from collections.abc import Sequence
from http import HTTPStatus

from holdfast.engine.live.cluster import LiveCluster, Object, Resource
from holdfast.engine.object_restore.lookup import LiveLookup
from holdfast.models.object_restore import ObjectResult, PlannedObject, RestoredObject
from holdfast.models.text import sanitize
from holdfast.planning.object_restore.candidates import Candidate, undecodable_obstacle
from holdfast.planning.object_restore.comparison import deviations, differences, overwrite_patch, version_of
from holdfast.planning.object_restore.decisions import desired_manifest, with_origin
from holdfast.planning.object_restore.generated import GeneratedObjects
from holdfast.planning.object_restore.manifest import RESTORED_FROM
from holdfast.planning.object_restore.opaque import with_metadata
from holdfast.planning.object_restore.rejections import rejection_reason
from holdfast.planning.text.name_lists import join_first
from holdfast.transports.cluster_api import ApiResponse

# A patch conflicts when a controller updates the object between the read and the write.
_PATCH_ATTEMPTS = 3
# The namespace in which objects are validated if their own namespace does not exist yet.
_SUBSTITUTE_NAMESPACE = "default"


def result_of(item: PlannedObject, result: ObjectResult, reason: str = "", code: str = "") -> RestoredObject:
    identity = {"kind": item.kind, "namespace": item.namespace, "name": item.name}
    return RestoredObject(**identity, result=result, reason=reason or item.reason, code=code or item.code)


class LiveWriter:
    """Writes objects to the cluster.

    A rejected write is returned as a result. Methods raise only if the API is unreachable or refuses a read.
    """

    def __init__(self, cluster: LiveCluster, selected: Sequence[Candidate], backup_id: str, *, strict: bool) -> None:
        self._cluster, self._backup_id, self._strict = cluster, backup_id, strict
        self.lookup = LiveLookup(cluster, selected)
        self._generated = GeneratedObjects(selected, self.lookup.owner)

    def dry_run(self, candidate: Candidate, item: PlannedObject, *, namespace_exists: bool) -> PlannedObject:
        """Return the item with the result of a server-side dry run."""
        resource = self.lookup.resource(candidate)
        if resource is None or not candidate.manifest:
            return item.model_copy(update={"dry_run": "deferred"})
        manifest = desired_manifest(candidate, item, resource.api_version)
        if not namespace_exists:
            manifest["metadata"]["namespace"] = _SUBSTITUTE_NAMESPACE
        live = self.lookup.current(candidate)
        if live:
            response = self._patch(resource, live, self._build_patch(item, manifest, live), dry_run=True)
        else:
            response = self._post(resource, manifest, candidate.opaque, dry_run=True)
        if response.ok:
            return item.model_copy(update={"dry_run": "passed"})
        # In the substitute namespace, only a validation error counts, because that namespace's quotas, policies and
        # existing objects say nothing about the real one.
        invalid = response.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY)
        if response.status == HTTPStatus.CONFLICT or not (namespace_exists or invalid):
            return item.model_copy(update={"dry_run": "deferred"})
        reason = sanitize(rejection_reason(response.status, response.body))
        return item.model_copy(update={"dry_run": "rejected", "reason": reason})

    def write(self, candidate: Candidate, item: PlannedObject) -> RestoredObject:
        """Create, overwrite or rebind an object, as planned."""
        if item.dry_run == "rejected":
            item = item.model_copy(update={"reason": ""})
        # Planning does not decrypt objects, so for an encrypted object the next two checks have to wait until now.
        if candidate.obstacle and item.action != "rebind":
            return result_of(item, "failed", candidate.obstacle.reason, candidate.obstacle.code)
        if candidate.encryption and (reason := self._generated.skip_reason(candidate)):
            return result_of(item, "skipped", reason)
        resource = self.lookup.resource(candidate)
        if resource is None:
            reason = f"the cluster does not serve {candidate.api_version} {candidate.kind}"
            return result_of(item, "failed", reason, "object_version_unserved")
        manifest = desired_manifest(candidate, item, resource.api_version)
        if item.action == "create":
            return self._create(resource, manifest, candidate.opaque, item)
        if candidate.opaque:
            code, reason = undecodable_obstacle(candidate)
            return result_of(item, "failed", reason, code)
        return self._update(resource, manifest, item)

    def link_owners(self, candidate: Candidate, created: RestoredObject) -> RestoredObject:
        """Give a created object its owner references, with the uids that the owners have now."""
        resource, (_, namespace, name) = self.lookup.resource(candidate), candidate.key
        references, missing_owners = [], []
        for reference in candidate.owners:
            if owner := self.lookup.owner(namespace, reference):
                references.append(reference | {"apiVersion": owner["apiVersion"], "uid": owner["metadata"]["uid"]})
            else:
                missing_owners.append(f"{reference['kind']}/{reference['name']}")
        if missing_owners:
            created = _with_note(created, f"without its owner {join_first(missing_owners, 3)}, which is gone")
        for _ in range(_PATCH_ATTEMPTS):
            if not (resource and references and (live := self._cluster.get(resource, namespace, name))):
                return created
            merged = {each["uid"]: each for each in (*references, *live["metadata"].get("ownerReferences", ()))}
            metadata = {"ownerReferences": [*merged.values()], "resourceVersion": live["metadata"]["resourceVersion"]}
            response = self._patch(resource, live, {"metadata": metadata})
            if response.ok:
                return created
        return _with_note(created, f"without its owners: {rejection_reason(response.status, response.body)}")

    def compare(self, candidate: Candidate, item: PlannedObject, written: RestoredObject) -> RestoredObject:
        """Read a written object back, and report whether it has since been deleted or changed by the cluster."""
        resource, live = self.lookup.resource(candidate), self.lookup.current(candidate)
        if resource is None or live is None or live["metadata"].get("deletionTimestamp"):
            return result_of(item, "failed", "was deleted again after it was restored", "object_changed")
        if item.action != "rebind" and (
            paths := deviations(desired_manifest(candidate, item, resource.api_version), live)
        ):
            return _with_note(written, f"the cluster changed {join_first(paths, 3)}")
        return written

    def _create(self, resource: Resource, manifest: Object, opaque: bytes, item: PlannedObject) -> RestoredObject:
        response = self._post(resource, manifest, opaque)
        if response.ok:
            return result_of(item, "created")
        # Admission control runs before the check for duplicates, so creating an object that already exists may fail
        # with any status.
        live = self._read(resource, manifest)
        if live is None:
            return _rejected(item, response)
        if self._is_restored(live):
            return result_of(item, "created")  # created by an earlier attempt whose response was lost
        if not differences(manifest, live):
            return result_of(item, "unchanged")
        if (resource.plural, item.name) == ("serviceaccounts", "default"):
            # Kubernetes creates an empty default service account in every new namespace.
            response = self._patch(resource, live, with_origin(manifest, self._backup_id))
            return result_of(item, "created") if response.ok else _rejected(item, response)
        return result_of(item, "failed", "was created by another client after the plan was made", "object_changed")

    def _update(self, resource: Resource, manifest: Object, item: PlannedObject) -> RestoredObject:
        success: ObjectResult = "rebound" if item.action == "rebind" else "overwritten"
        for _ in range(_PATCH_ATTEMPTS):
            live = self._read(resource, manifest)
            if live and item.action == "overwrite" and not differences(manifest, live):
                return result_of(item, success if self._is_restored(live) else "unchanged")
            if live is None or version_of(live) != item.live_version:
                if live and item.action == "rebind" and self._is_restored(live):
                    return result_of(item, success)
                return result_of(item, "failed", "has changed since the plan was made", "object_changed")
            response = self._patch(resource, live, self._build_patch(item, manifest, live))
            if response.status != HTTPStatus.CONFLICT:
                break
        return result_of(item, success) if response.ok else _rejected(item, response)

    def _build_patch(self, item: PlannedObject, manifest: Object, live: Object) -> Object:
        if item.action != "rebind":
            return with_origin(overwrite_patch(manifest, live), self._backup_id)
        metadata = {"resourceVersion": live["metadata"]["resourceVersion"]}
        patch = {"metadata": metadata, "spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
        return with_origin(patch, self._backup_id)

    def _is_restored(self, live: Object) -> bool:
        return bool(live["metadata"].get("labels", {}).get(RESTORED_FROM) == self._backup_id)

    def _read(self, resource: Resource, manifest: Object) -> Object | None:
        return self._cluster.get(resource, manifest["metadata"].get("namespace", ""), manifest["metadata"]["name"])

    def _post(self, resource: Resource, manifest: Object, opaque: bytes, *, dry_run: bool = False) -> ApiResponse:
        path, body = resource.path(manifest["metadata"].get("namespace", "")), with_origin(manifest, self._backup_id)
        encoded = with_metadata(opaque, body) if opaque else body
        return self._cluster.write("POST", path, encoded, dry_run=dry_run, strict=self._strict)

    def _patch(self, resource: Resource, live: Object, patch: Object, *, dry_run: bool = False) -> ApiResponse:
        path = resource.path(live["metadata"].get("namespace", ""), live["metadata"]["name"])
        return self._cluster.write("PATCH", path, patch, dry_run=dry_run, strict=self._strict)


def _rejected(item: PlannedObject, response: ApiResponse) -> RestoredObject:
    return result_of(item, "failed", rejection_reason(response.status, response.body), "object_rejected")


def _with_note(result: RestoredObject, note: str) -> RestoredObject:
    if note in result.reason:
        return result
    return result.model_copy(update={"reason": sanitize("; ".join(filter(None, (result.reason, note))))})
