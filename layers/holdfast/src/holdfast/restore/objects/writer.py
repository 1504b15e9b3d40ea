"""The API requests that restore one object. Each is safe to repeat: nothing is created or overwritten twice."""

import re
from collections.abc import Callable, Sequence
from functools import cache, partial
from http import HTTPStatus

from holdfast.adapters.transports.cluster_api import ApiResponse, Resource
from holdfast.common.text.name_lists import join_first
from holdfast.errors import TransientError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import ObjectResult, PlannedObject, RestoredObject
from holdfast.models.text import sanitize
from holdfast.objects.live.cluster import LiveCluster, Object
from holdfast.objects.rules.candidates import Candidate, undecodable_obstacle
from holdfast.objects.rules.comparison import deviations, differences, overwrite_patch, version_of
from holdfast.objects.rules.completion import (
    can_link_now,
    is_restored_from,
    is_safe_owner,
    may_own,
    missing_owners,
    needs_adoption,
    owners_mark,
    untrimming_patch,
    with_marks,
)
from holdfast.objects.rules.decisions import desired_manifest, with_origin
from holdfast.objects.rules.dependent_claims import DependentClaims
from holdfast.objects.rules.field_managers import HOLDFAST, creating_manager, restored_managers
from holdfast.objects.rules.generated import LEFT_OUT, GeneratedObjects, is_empty_default_account
from holdfast.objects.rules.manifest import (
    ADOPTABLE,
    AWAITED_OWNERS,
    RESTORED_FROM,
    SEALED_SECRET,
    dig,
    manifest_of,
    with_cluster_ips,
    with_node_ports,
    without_restored_addresses,
)
from holdfast.objects.rules.opaque import is_wire_compatible, with_metadata
from holdfast.objects.rules.rejections import CONVERSION_UNAVAILABLE, awaited_in, rejection_reason
from holdfast.objects.rules.safeguards import SafeWrite, safeguard, unreserved_volume
from holdfast.objects.rules.versions import convert
from holdfast.objects.rules.workloads import STATEFUL_SET, entries, held_back_ordinals
from holdfast.restore.objects.lookup import LiveLookup

# A patch conflicts when a controller updates the object between the read and the write.
_PATCH_ATTEMPTS = 6
# The namespace in which objects are validated if their own namespace does not exist yet.
_SUBSTITUTE_NAMESPACE = "default"
# Rejections that name a missing object, by its resource.
_MISSING = {
    "serviceaccounts": r'serviceaccount "(\S+)" not found',
    "priorityclasses": r"no PriorityClass with name (\S+) was found",
    "runtimeclasses": r'RuntimeClass "(\S+)" not found',
}
ENDED_AND_REMOVED = "has ended and was removed; its result is unknown"
DIFFERS = "differs from the backup"
_CHANGED = "has changed since the plan was made"
# The notes from linking an object and all later ones, which the next attempt replaces. In the journal of
# an earlier release, they also stand in for `unfinished_parts`.
_LINK_NOTES = re.compile(r"(^|; )(without its (owner|field managers|current revision)|not compared).*")


def result_of(item: PlannedObject, result: ObjectResult, reason: str = "", code: str = "") -> RestoredObject:
    identity = {"kind": item.kind, "namespace": item.namespace, "name": item.name}
    return RestoredObject(**identity, result=result, reason=reason or item.reason, code=code or item.code)


def postponed(item: PlannedObject, awaited: str) -> RestoredObject:
    result = result_of(item, "waiting", f"waits for {awaited}", "object_waiting")
    return result.model_copy(update={"waits_for": sanitize(awaited)})


def unlinked(written: RestoredObject, awaited: str) -> RestoredObject:
    """Return the result of an object whose owners and field managers are postponed."""
    lacking = _lacking(_without_link_notes(written), "owners", "field managers")
    return _with_wait(lacking, "without its owners and field managers", awaited)


def is_unfinished(result: RestoredObject) -> bool:
    """Return whether a written object still lacks something that linking it again could add."""
    return result.written and bool(result.unfinished_parts or _LINK_NOTES.search(result.reason))


def is_gone(result: RestoredObject) -> bool:
    """Return whether there is no restored object whose readiness could be checked."""
    return result.result == "failed" or result.has_expired or ENDED_AND_REMOVED in result.reason


class LiveWriter:
    """Writes objects to the cluster. With an empty `backup_id`, objects keep the origin label that they have.

    A rejected or postponed write is returned as a result. Methods raise only if the API is unreachable or refuses a
    read. Several threads may write different objects.
    """

    def __init__(self, cluster: LiveCluster, selected: Sequence[Candidate], backup_id: str, *, strict: bool) -> None:
        self._cluster, self._backup_id, self._strict = cluster, backup_id, strict
        self.lookup = LiveLookup(cluster, selected)
        self._generated = GeneratedObjects(selected, self.lookup.owner)
        self._selected = {each.key for each in selected if each.manifest}
        self._unreserved_volume = cache(partial(unreserved_volume, selected, self.lookup.neighbours))
        self._dependent_claims = DependentClaims(self.lookup.neighbours)  # for creations, which are many
        self._owner_rejections: dict[ParsedKey, str] = {}

    def dry_run(self, candidate: Candidate, item: PlannedObject, *, namespace_exists: bool) -> PlannedObject:
        """Return the item with the result of a server-side dry run."""
        resource = self.lookup.resource(candidate)
        if resource is None or not candidate.manifest or item.state == "unchecked":
            return item.model_copy(update={"dry_run": "deferred"})
        live = self.lookup.current(candidate)
        manifest = self._safe(candidate, item, resource, live).manifest
        if not namespace_exists:
            manifest["metadata"]["namespace"] = _SUBSTITUTE_NAMESPACE
        if live:
            response = self._patch(resource, live, self._build_patch(candidate, item, manifest, live), dry_run=True)
        else:
            response = self._post(resource, manifest, candidate.opaque, dry_run=True)
        if response.ok:
            is_complete = namespace_exists and not (resource.kind == "Service" and _chooses_addresses(manifest))
            return item.model_copy(update={"dry_run": "passed" if is_complete else "partial"})
        # In the substitute namespace, only a validation error counts, because that namespace's quotas, policies and
        # existing objects say nothing about the real one.
        invalid = response.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY)
        reason = sanitize(rejection_reason(response.status, response.body))
        if response.status == HTTPStatus.CONFLICT or not (namespace_exists or invalid) or self._is_coming(item, reason):
            return item.model_copy(update={"dry_run": "deferred"})
        return item.model_copy(update={"dry_run": "rejected", "reason": reason})

    def write(self, candidate: Candidate, item: PlannedObject, *, is_saved: bool = True) -> RestoredObject:
        """Write an object as planned. Nothing is overwritten unless it `is_saved`."""
        if item.dry_run == "rejected":
            item = item.model_copy(update={"reason": ""})
        result = _unless_webhook_fails(
            lambda: self._write(candidate, item, is_saved=is_saved), partial(postponed, item)
        )
        if result.result != "created" or candidate.owners or candidate.group_kind == STATEFUL_SET:
            return result
        # The object is at hand and needs no other, so finish it now instead of reading it again.
        linked = self.link(candidate, item, result)
        return linked if linked.linked else result

    def link(self, candidate: Candidate, item: PlannedObject, written: RestoredObject) -> RestoredObject:
        """Give a written object its owners, its rollout state and its field managers.

        Once that has succeeded, a resumed run does not repeat it, because a user may have removed an owner since.
        """
        if written.linked:
            return _without_link_notes(written)

        def amend(result: RestoredObject) -> RestoredObject:
            if any(self._unsynced(self._generated.selected_owner(candidate, each)) for each in candidate.owners):
                return _without(result, "owners", "the controller has not seen its SealedSecret")
            if item.action == "create" or "owners" in item.lacks:
                result = self.link_owners(candidate, result)
            if item.action == "create" or ("managers" in item.lacks and item.state == "unchanged"):
                result = self.restore_revision(candidate, result)
            return result if result.waits_for else self.restore_managers(candidate, result)

        result = _unless_webhook_fails(lambda: amend(_without_link_notes(written)), partial(unlinked, written))
        return result if is_unfinished(result) else result.model_copy(update={"linked": True})

    def _unsynced(self, candidate: Candidate | None) -> Object | None:
        """Return the live SealedSecret if it has no status yet.

        Its controller leaves the status wrong if a patch of it or of its Secret gets in the way of the first sync.
        """
        if not (candidate and candidate.group_kind == SEALED_SECRET and candidate.stored.get("status")):
            return None
        live = self.lookup.current(candidate)
        return live if live and not live.get("status") else None

    def _write(self, candidate: Candidate, item: PlannedObject, *, is_saved: bool) -> RestoredObject:
        if item.action == "complete" and not candidate.obstacle:
            return self._complete(candidate, item)
        # Planning does not decrypt objects, so for an encrypted object the next two checks have to wait until now.
        if candidate.obstacle and item.action != "rebind":
            return result_of(item, "failed", candidate.obstacle.reason, candidate.obstacle.code)
        if candidate.encryption and (reason := self._generated.skip_reason(candidate)):
            return result_of(item, "skipped", reason, LEFT_OUT)
        resource = self.lookup.resource(candidate)
        if resource is None:
            reason = f"the cluster does not serve {candidate.api_version} {candidate.kind}"
            return result_of(item, "failed", reason, "object_version_unserved")
        if item.action == "create":
            return self._create(candidate, item, resource)
        if candidate.opaque:
            code, reason = undecodable_obstacle(candidate)
            return result_of(item, "failed", reason, code)
        return self._update(candidate, item, resource, is_saved=is_saved or item.action == "rebind")

    def link_owners(self, candidate: Candidate, created: RestoredObject) -> RestoredObject:
        """Give an object its owner references, with the uids that the owners have now."""
        wanted = list(candidate.owners)
        # Since an earlier run, claims may have come to depend on the object.
        is_risky = created.result != "created"
        if wanted and is_risky and (live := self.lookup.current(candidate)):
            wanted = missing_owners(candidate, live)
        references, available, absent, notes = [], [], [], []
        # The uid of an owner that has just been replaced makes the garbage collector delete the object. That is
        # harmless only for the state of a rollout.
        find_owner = self.lookup.owner if self._generated.rollout_part_of(candidate) else self.lookup.fresh_owner
        find_ancestor = partial(self.lookup.owner, candidate.key.namespace)
        for reference in wanted:
            owner, name = find_owner(candidate.key.namespace, reference), f"{reference['kind']}/{reference['name']}"
            if owner is None:
                absent.append(reference)
                is_selected = self._generated.selected_owner(candidate, reference)
                notes.append(f"{name}, which is {'not back yet' if is_selected else 'gone'}")
            elif may_own(candidate, reference, owner, self._backup_id, find_ancestor):
                available.append(reference)
                references.append(reference | {"apiVersion": owner["apiVersion"], "uid": owner["metadata"]["uid"]})
                is_risky = is_risky or not is_safe_owner(reference, owner, self._backup_id, find_ancestor)
            else:
                notes.append(f"{name}, which could delete it")
        if references and notes and not can_link_now(wanted, available, self.lookup.current(candidate)):
            return _without(created, "owners", f"it gets all or none, and cannot have {join_first(notes, 3)}")
        adopted = self.lookup.current(candidate) if references and is_risky else None
        if adopted and (obstacle := DependentClaims(self.lookup.neighbours).adoption_obstacle(adopted)):
            return _without(created, "owners", obstacle.reason)
        if notes:
            created = _with_note(_lacking(created, "owners"), f"without its owner {join_first(notes, 3)}")

        def add_references(live: Object) -> Object | None:
            current = {each["uid"]: each for each in entries(live, "metadata", "ownerReferences")}
            merged = {each["uid"]: each for each in references} | current
            metadata: Object = {"ownerReferences": [*merged.values()]} if merged.keys() != current.keys() else {}
            mark = owners_mark(absent) if absent else None
            if dig(live, "metadata", "annotations", AWAITED_OWNERS) not in (None, mark):
                metadata["annotations"] = {AWAITED_OWNERS: mark}
                if mark is None and needs_adoption(candidate):
                    metadata["annotations"][ADOPTABLE] = None
            return {"metadata": metadata} if metadata else None

        manager = creating_manager(candidate.stored)
        rejection = self._amend(candidate, add_references, manager=manager) if candidate.owners else ""
        return _without(created, "owners", rejection)

    def restore_managers(self, candidate: Candidate, written: RestoredObject) -> RestoredObject:
        """Give a written object's fields back to their managers. Call this after `link_owners`."""

        def set_managers(live: Object) -> Object | None:
            uids = {(each["kind"], each["name"]): each["uid"] for each in entries(live, "metadata", "ownerReferences")}
            owners = (each for each in candidate.owners if each.get("uid") and (each["kind"], each["name"]) in uids)
            new_uids = {each["uid"]: uids[each["kind"], each["name"]] for each in owners}
            managers = restored_managers(candidate.stored, live, new_uids)
            return {"metadata": {"managedFields": managers}} if managers else None

        if (sealed := self._unsynced(candidate)) and set_managers(sealed):
            return _without(written, "field managers", "its controller has not seen it")
        rejection = self._amend(candidate, set_managers) if candidate.metadata.get("managedFields") else ""
        return _without(written, "field managers", rejection)

    def restore_revision(self, candidate: Candidate, created: RestoredObject) -> RestoredObject:
        """Tell a StatefulSet in the middle of a rollout which revision its held-back pods use.

        Its controller may overwrite the field while it still works from the first version of the object.
        """
        if candidate.group_kind != STATEFUL_SET or not held_back_ordinals(candidate.stored):
            return created
        status = {"currentRevision": candidate.stored["status"]["currentRevision"]}

        def set_revision(live: Object) -> Object | None:
            return None if dig(live, "status", "currentRevision") == status["currentRevision"] else {"status": status}

        return _without(created, "current revision", self._amend(candidate, set_revision, "/status"))

    def compare(self, candidate: Candidate, item: PlannedObject, written: RestoredObject) -> RestoredObject:
        """Read a written object back, and report whether it has since been deleted or changed by the cluster."""
        return _unless_webhook_fails(
            lambda: self._compare(candidate, item, written),
            lambda awaited: _with_wait(_lacking(written, "comparison"), "not compared", awaited),
        )

    def compare_decrypted(self, candidate: Candidate, item: PlannedObject) -> RestoredObject:
        """Compare a kept object that the plan could not read."""
        if candidate.obstacle:
            return result_of(item, "kept", f"not compared: {candidate.obstacle.reason}")
        return _unless_webhook_fails(
            lambda: self._compare_kept(candidate, item),
            lambda awaited: result_of(item, "kept", f"not compared without {awaited}"),
        )

    def _compare_kept(self, candidate: Candidate, item: PlannedObject) -> RestoredObject:
        if reason := self._generated.skip_reason(candidate):
            return result_of(item, "skipped", reason)
        resource, live = self.lookup.resource(candidate), self.lookup.current(candidate)
        if resource is None or live is None:
            return result_of(item, "failed", "was deleted after the plan was made", "object_changed")
        is_different = differences(self._safe(candidate, item, resource, live).manifest, live)
        return result_of(item, "kept", DIFFERS) if is_different else result_of(item, "unchanged")

    def _compare(self, candidate: Candidate, item: PlannedObject, written: RestoredObject) -> RestoredObject:
        if self._generated.rollout_part_of(candidate):
            return written  # its workload scales or replaces it
        resource, live = self.lookup.resource(candidate), self.lookup.current(candidate)
        if resource is None or live is None or live["metadata"].get("deletionTimestamp"):
            if candidate.spec.get("ttlSecondsAfterFinished") is not None:
                return _with_note(written, ENDED_AND_REMOVED).model_copy(update={"has_expired": True})
            return result_of(item, "failed", "was deleted again after it was restored", "object_changed")
        if item.action != "rebind" and (
            paths := deviations(self._safe(candidate, item, resource, live).manifest, live)
        ):
            return _with_note(written, f"the cluster changed {join_first(paths, 3)}")
        return written

    def _create(self, candidate: Candidate, item: PlannedObject, resource: Resource) -> RestoredObject:
        manifest, notes, obstacle = self._safe(candidate, item, resource, None)
        if candidate.is_copy and resource.kind == "PersistentVolumeClaim":
            obstacle = obstacle or self._unreserved_volume()
        if obstacle := obstacle or self._dependent_claims.obstacle(manifest, None):
            return result_of(item, "failed", obstacle.reason, obstacle.code)
        if reason := self._owner_rejection(candidate):
            return _refused(item, reason)
        created = _with_note(result_of(item, "created"), *notes, *candidate.notes)
        verbatim = candidate.verbatim if is_wire_compatible(candidate.api_version, resource.api_version) else b""
        body, manager = self._labelled(candidate, with_marks(manifest, candidate)), creating_manager(candidate.stored)
        as_before, *fallbacks = [(body, ())] if candidate.is_copy else _with_old_addresses(body, candidate.stored)
        response, changes = (
            self._post(resource, as_before[0], candidate.opaque or verbatim, manager=manager),
            as_before[1],
        )
        while fallbacks and response.status == HTTPStatus.UNPROCESSABLE_ENTITY:
            other, changes = fallbacks.pop(0)
            response = self._post(resource, other, b"", manager=manager)
        if response.ok:
            self.lookup.remember(resource, response.body)
            return _with_note(created, *changes)
        # Admission control runs before the check for duplicates, so creating an object that already exists may fail
        # with any status.
        live = self._read(resource, candidate)
        if live is None:
            return _rejected(item, response)
        self.lookup.remember(resource, live)
        # If the plan could not read the object, an earlier run may have created it, and a user edited it.
        if self._is_restored(live) and not (item.state == "unchecked" and deviations(manifest, live)):
            return created  # by an earlier attempt whose response was lost
        if not differences(manifest, live):
            return result_of(item, "unchanged")
        if is_empty_default_account(manifest_of(live)):
            # Kubernetes creates an empty default service account in every new namespace.
            response = self._patch(resource, live, self._labelled(candidate, overwrite_patch(manifest, live)))
            if response.ok:
                self.lookup.remember(resource, response.body)
            return created if response.ok else _rejected(item, response)
        if item.state == "unchecked":
            return result_of(item, "kept", DIFFERS)
        return result_of(item, "failed", "was created by another client after the plan was made", "object_changed")

    def _complete(self, candidate: Candidate, item: PlannedObject) -> RestoredObject:
        """Add what was trimmed from a dependency. Owners and field managers follow in `link`."""
        resource, live = self.lookup.resource(candidate), self.lookup.current(candidate)
        if resource is None or live is None:
            return result_of(item, "failed", _CHANGED, "object_changed")
        if "contents" not in item.lacks:
            is_ours = self._is_restored(live)
        elif patch := untrimming_patch(candidate, live):
            if not (response := self._patch(resource, live, self._labelled(candidate, patch))).ok:
                return _rejected(item, response)
            self.lookup.remember(resource, response.body)
            is_ours = True
        else:  # an earlier attempt wrote it, or someone has edited it
            is_ours = not deviations(self._safe(candidate, item, resource, live).manifest, live)
        return result_of(item, "completed") if is_ours else result_of(item, "failed", _CHANGED, "object_changed")

    def _owner_rejection(self, candidate: Candidate) -> str:
        """Return why the workload of this rollout state would be rejected, in which case its pods must not start."""
        owner = self._generated.rollout_owner(candidate)
        if owner is None or (resource := self.lookup.resource(owner)) is None:
            return ""
        if owner.key not in self._owner_rejections:
            response = self._post(resource, convert(owner.manifest, resource.api_version), b"", dry_run=True)
            reason = "" if response.ok else rejection_reason(response.status, response.body)
            is_final = reason and response.status != HTTPStatus.CONFLICT and "does not support dry run" not in reason
            self._owner_rejections[owner.key] = f"{owner.kind}/{owner.key.name}: {reason}" if is_final else ""
        return self._owner_rejections[owner.key]

    def _update(
        self, candidate: Candidate, item: PlannedObject, resource: Resource, *, is_saved: bool
    ) -> RestoredObject:
        success: ObjectResult = "rebound" if item.action == "rebind" else "overwritten"
        for _ in range(_PATCH_ATTEMPTS):
            if (live := self._read(resource, candidate)) is None:
                return result_of(item, "failed", _CHANGED, "object_changed")
            manifest, notes, obstacle = self._safe(candidate, item, resource, live)
            if obstacle := obstacle or DependentClaims(self.lookup.neighbours).obstacle(manifest, live):
                return result_of(item, "failed", obstacle.reason, obstacle.code)
            if item.action == "overwrite" and not differences(manifest, live):
                return result_of(item, success if is_saved else "unchanged")  # saved, so an earlier attempt wrote it
            if version_of(live) != item.live_version or not is_saved:
                if item.action == "rebind" and self._is_restored(live) and _is_reserved_as_before(candidate, live):
                    return result_of(item, success)
                return result_of(item, "failed", _CHANGED, "object_changed")
            response = self._patch(resource, live, self._build_patch(candidate, item, manifest, live))
            if response.status != HTTPStatus.CONFLICT:
                break
        if response.ok:
            self.lookup.remember(resource, response.body)
        return _with_note(result_of(item, success), *notes) if response.ok else _rejected(item, response)

    def _amend(
        self,
        candidate: Candidate,
        change: Callable[[Object], Object | None],
        subresource: str = "",
        *,
        manager: str = HOLDFAST,
    ) -> str:
        """Patch a written object with `change(live)`, unless that is None. Return the reason if it is rejected."""
        resource, live = self.lookup.resource(candidate), self.lookup.current(candidate)
        for _ in range(_PATCH_ATTEMPTS):
            # By the time that a run is resumed, someone may have replaced the object.
            if not (resource and live and (self._is_restored(live) or not self._backup_id) and (patch := change(live))):
                return ""
            patch.setdefault("metadata", {})["resourceVersion"] = live["metadata"]["resourceVersion"]
            response = self._patch(resource, live, patch, subresource=subresource, manager=manager)
            if response.status != HTTPStatus.CONFLICT:
                break
            live = self._read(resource, candidate)
        if response.ok and resource:
            self.lookup.remember(resource, response.body)
        return "" if response.ok else rejection_reason(response.status, response.body)

    def _safe(self, candidate: Candidate, item: PlannedObject, resource: Resource, live: Object | None) -> SafeWrite:
        if item.action == "rebind":
            return SafeWrite({})
        return safeguard(desired_manifest(candidate, item, resource.api_version), live, self.lookup.neighbours)

    def _is_coming(self, item: PlannedObject, reason: str) -> bool:
        """Return whether a dry run was rejected only for the lack of an object that the run creates first."""
        missing = ((resource, found[1]) for resource, phrase in _MISSING.items() if (found := re.match(phrase, reason)))
        return any(
            ParsedKey(resource, scope, name) in self._selected
            for resource, name in missing
            for scope in (item.namespace, "")
        )

    def _build_patch(self, candidate: Candidate, item: PlannedObject, manifest: Object, live: Object) -> Object:
        if item.action != "rebind":
            return self._labelled(candidate, overwrite_patch(manifest, live))
        metadata = {"resourceVersion": live["metadata"]["resourceVersion"]}
        patch = {"metadata": metadata, "spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
        return self._labelled(candidate, patch)

    def _labelled(self, candidate: Candidate, body: Object) -> Object:
        origin = self._backup_id or dig(candidate.metadata, "labels", RESTORED_FROM)
        # In a patch, None removes the label.
        return with_origin(body, origin) if origin or "resourceVersion" in body["metadata"] else body

    def _is_restored(self, live: Object) -> bool:
        return is_restored_from(live, self._backup_id)

    def _read(self, resource: Resource, candidate: Candidate) -> Object | None:
        return self._cluster.get(resource, candidate.key.namespace, candidate.key.name)

    def _post(
        self, resource: Resource, manifest: Object, opaque: bytes, *, dry_run: bool = False, manager: str = HOLDFAST
    ) -> ApiResponse:
        path = resource.path(manifest["metadata"].get("namespace", ""))
        encoded = with_metadata(opaque, manifest) if opaque else manifest
        return self._cluster.write("POST", path, encoded, dry_run=dry_run, strict=self._strict, manager=manager)

    def _patch(
        self,
        resource: Resource,
        live: Object,
        patch: Object,
        *,
        dry_run: bool = False,
        subresource: str = "",
        manager: str = HOLDFAST,
    ) -> ApiResponse:
        path = resource.path(live["metadata"].get("namespace", ""), live["metadata"]["name"]) + subresource
        return self._cluster.write("PATCH", path, patch, dry_run=dry_run, strict=self._strict, manager=manager)


def _is_reserved_as_before(volume: Candidate, live: Object) -> bool:
    claims = [[dig(each, "spec", "claimRef", name) for name in ("namespace", "name")] for each in (volume.stored, live)]
    return claims[0] == claims[1] and dig(live, "status", "phase") != "Released"


def _with_old_addresses(body: Object, stored: Object) -> list[tuple[Object, tuple[str, ...]]]:
    """Return the bodies to try in turn, each with its notes. Clients may remember a Service's address and ports."""
    body = without_restored_addresses(body, stored)
    ports = with_node_ports(body, stored)
    by_ports = (
        [(ports, ()), (body, ("with new node ports, because its own are not all free",))] if ports else [(body, ())]
    )
    attempts: list[tuple[Object, tuple[str, ...]]] = []
    for each, notes in by_ports:
        if kept := with_cluster_ips(each, stored):
            attempts += [(kept, notes), (each, (*notes, "with a new cluster IP, because its own is not available"))]
        else:
            attempts.append((each, notes))
    return attempts


def _chooses_addresses(service: Object) -> bool:
    """Return whether a Service asks for a cluster IP or node port. A dry run does not check that they are free."""
    ports = entries(service, "spec", "ports")
    return dig(service, "spec", "clusterIP") not in (None, "None") or any(each.get("nodePort") for each in ports)


def _rejected(item: PlannedObject, response: ApiResponse) -> RestoredObject:
    return _refused(item, rejection_reason(response.status, response.body))


def _refused(item: PlannedObject, reason: str) -> RestoredObject:
    awaited = awaited_in(reason)
    return postponed(item, awaited) if awaited else result_of(item, "failed", reason, "object_rejected")


def _unless_webhook_fails(
    attempt: Callable[[], RestoredObject], otherwise: Callable[[str], RestoredObject]
) -> RestoredObject:
    """Return the attempt's result, or `otherwise(webhook)` if one of its reads needs a webhook that is down."""
    try:
        return attempt()
    except TransientError as error:
        if error.code != CONVERSION_UNAVAILABLE:
            raise
        return otherwise(awaited_in(error.message))


def _without(written: RestoredObject, part: str, rejection: str) -> RestoredObject:
    if not rejection:
        return written
    written = _lacking(written, part)
    if awaited := awaited_in(rejection):
        return _with_wait(written, f"without its {part}", awaited)
    return _with_note(written, f"without its {part}: {rejection}")


def _lacking(written: RestoredObject, *parts: str) -> RestoredObject:
    return written.model_copy(update={"unfinished_parts": tuple(sorted({*written.unfinished_parts, *parts}))})


def _with_wait(written: RestoredObject, note: str, awaited: str) -> RestoredObject:
    return _with_note(written, f"{note}: waits for {awaited}").model_copy(update={"waits_for": sanitize(awaited)})


def _without_link_notes(written: RestoredObject) -> RestoredObject:
    reason = _LINK_NOTES.sub("", written.reason)
    return written.model_copy(update={"reason": reason, "waits_for": "", "unfinished_parts": ()})


def _with_note(result: RestoredObject, *notes: str) -> RestoredObject:
    new = (each for each in notes if each not in result.reason)
    return result.model_copy(update={"reason": sanitize("; ".join(filter(None, (result.reason, *new))))})
