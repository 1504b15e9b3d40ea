"""Refuse a write that could release a volume which is not retained.

This starts from the claims, not from a list of dangerous fields. A claim goes when its owner or its namespace does, and
a claim that is being deleted goes with the last pod that uses it. So it depends on these objects, and on all that
control them.

Once a CRD is back, the garbage collector deletes objects whose only owner was a resource of that kind and is gone. The
CRD is blocked if that would release a volume that is not retained.
"""

from collections.abc import Iterable, Iterator
from functools import cache, cached_property

from holdfast.errors import PermanentError
from holdfast.objects.rules.candidates import CRD_GROUP_KIND, Obstacle
from holdfast.objects.rules.comparison import differences
from holdfast.objects.rules.manifest import Object, dig, group_kind, manifest_of
from holdfast.objects.rules.safeguards import Neighbours
from holdfast.objects.rules.versions import is_custom
from holdfast.objects.rules.workloads import entries, matches_selector, pod_spec

_AUTOSCALER = "HorizontalPodAutoscaler.autoscaling"


class DependentClaims:
    """Checks writes against the live claims. An instance reads each object once, so use a new one for a new answer."""

    def __init__(self, neighbours: Neighbours) -> None:
        self._read = cache(lambda *query: list(neighbours(*query)))

    def obstacle(self, manifest: Object, live: Object | None) -> Obstacle | None:
        """Return what blocks writing the manifest in place of `live`, or creating it if that is None."""
        if manifest and live is None and _kind(manifest) == CRD_GROUP_KIND:
            return self._first_obstacle(self._collected(manifest), None)
        if not manifest or not _can_end_objects(manifest, live):
            return None
        return self._first_obstacle(self._endangered(manifest, live), live)

    def adoption_obstacle(self, live: Object) -> Obstacle | None:
        """Return what blocks giving an existing object an owner, which could then change it or take it along."""
        changed = manifest_of(live) | {"anyField": "changed"}
        return self.obstacle(changed, live) or self._first_obstacle(self._owned(live), live)

    def _first_obstacle(self, endangered: Iterable[tuple[Object, str]], live: Object | None) -> Obstacle | None:
        try:
            for claim, how in endangered:
                if volume := self._unretained_volume(claim):
                    cause = f"could release claim {claim['metadata']['name']}, {how}"
                    return Obstacle("object_unsafe", f"{cause}; first set the reclaim policy of pv/{volume} to Retain")
        except PermanentError as error:
            if error.code != "kubernetes_forbidden":
                raise
            if live:
                return Obstacle("object_unsafe", f"cannot check which claims depend on it: {error.message}")
        return None

    def _bound_claims(self, neighbour: Object) -> Iterator[Object]:
        claims = self._read("v1", "PersistentVolumeClaim", _namespace(neighbour), "")
        return (each for each in claims if dig(each, "spec", "volumeName"))

    def _namespace_of(self, claim: Object) -> Iterator[Object]:
        return (each for each in self._owned_namespaces if each["metadata"]["name"] == _namespace(claim))

    @cached_property
    def _owned_namespaces(self) -> list[Object]:
        return [each for each in self._read("v1", "Namespace", "", "") if each["metadata"].get("ownerReferences")]

    def _owners(self, claim: Object, written: Object) -> Iterator[Object]:
        """Yield a claim's owners, and its namespace's if the written object has the scope to be one of them."""
        for each in (claim, *(() if _namespace(written) else self._namespace_of(claim))):
            yield from entries(each, "metadata", "ownerReferences")

    def _collected(self, definition: Object) -> Iterator[tuple[Object, str]]:
        """Yield the bound claims that the garbage collector would delete once it can tell that their owner is gone."""
        defined = f"{dig(definition, 'spec', 'names', 'kind')}.{dig(definition, 'spec', 'group')}"
        for claim in self._bound_claims(definition):
            for each in (each for first in (claim, *self._namespace_of(claim)) for each in self._with_ancestors(first)):
                owners = entries(each, "metadata", "ownerReferences")
                gone = next((owner for owner in owners if _kind(owner) == defined), None)
                if gone and not any(self._exists(owner, each) for owner in owners):
                    orphan, lost = f"{each['kind']}/{each['metadata']['name']}", f"{gone['kind']}/{gone['name']}"
                    yield claim, f"in namespace {_namespace(claim)}, unless you remove the owner {lost} from {orphan}"

    def _exists(self, reference: Object, owned: Object) -> bool:
        return any(_uid(each) == reference.get("uid") for each in self._resolve(reference, owned))

    def _owned(self, live: Object) -> Iterator[tuple[Object, str]]:
        """Yield the bound claims that the garbage collector would delete with an object, except those of pods."""
        for claim in self._bound_claims(live):
            for owner in self._owners(claim, live):
                if _kind(owner) != "Pod" and self._descends_from(live, owner, claim):
                    yield claim, f"which belongs to {owner['kind']}/{owner['name']}"

    def _endangered(self, manifest: Object, live: Object | None) -> Iterator[tuple[Object, str]]:
        """Yield the bound claims that could go as a result of the write, and how they depend on it."""
        for claim in self._bound_claims(manifest):
            for pod in self._users(claim) if claim["metadata"].get("deletionTimestamp") else ():
                if self._acts_on(manifest, live, pod):
                    yield claim, f"which is being deleted and lasts only as long as Pod/{pod['metadata']['name']}"
            for owner in self._owners(claim, manifest):
                if self._could_remove(manifest, live, owner, claim):
                    yield claim, f"which belongs to {owner['kind']}/{owner['name']}"

    def _users(self, claim: Object) -> Iterator[Object]:
        for pod in self._read("v1", "Pod", _namespace(claim), ""):
            names = (dig(each, "persistentVolumeClaim", "claimName") for each in entries(pod, "spec", "volumes"))
            if claim["metadata"]["name"] in names:
                yield pod

    def _acts_on(self, manifest: Object, live: Object | None, pod: Object) -> bool:
        """Return whether the written object is the pod, controls it, scales what controls it, or would adopt it."""
        is_autoscaler, targets = _kind(manifest) == _AUTOSCALER, dig(manifest, "spec", "scaleTargetRef") or {}
        for each in self._with_ancestors(pod):
            if live and _uid(each) == _uid(live):
                return True
            if is_autoscaler and (targets.get("kind"), targets.get("name")) == (each["kind"], each["metadata"]["name"]):
                return True
            if _would_adopt(manifest, each):
                return True
        return False

    def _could_remove(self, manifest: Object, live: Object | None, owner: Object, claim: Object) -> bool:
        """Return whether the write could remove this owner of a claim, or make it give the claim up."""
        if _kind(owner) == "Pod":
            pods = self._resolve(owner, claim)
            return any(not _is_ephemeral(claim, each) and self._acts_on(manifest, live, each) for each in pods)
        if live is None or all(each.startswith("metadata.") for each in differences(manifest, live)):
            return False
        if owner.get("uid") == _uid(live):
            # Other built-in kinds outlast any change. `safeguard` keeps a StatefulSet from scaling its claims away.
            return _is_removed_when_done(live) or is_custom(live["apiVersion"])
        return self._descends_from(live, owner, claim)

    def _descends_from(self, live: Object, owner: Object, claim: Object) -> bool:
        ancestors = (each for first in self._resolve(owner, claim) for each in self._with_ancestors(first))
        return _uid(live) in map(_uid, ancestors)

    def _with_ancestors(self, obj: Object) -> Iterator[Object]:
        pending, seen = [obj], set()
        while pending:
            if _uid(each := pending.pop()) not in seen:
                seen.add(_uid(each))
                yield each
                for reference in entries(each, "metadata", "ownerReferences"):
                    pending += self._resolve(reference, each)

    def _resolve(self, reference: Object, owned: Object) -> list[Object]:
        return self._read(reference["apiVersion"], reference["kind"], _namespace(owned), reference["name"])

    def _unretained_volume(self, claim: Object) -> str:
        name = str(claim["spec"]["volumeName"])
        policies = (
            dig(each, "spec", "persistentVolumeReclaimPolicy")
            for each in self._read("v1", "PersistentVolume", "", name)
        )
        return name if any(each not in (None, "Retain") for each in policies) else ""


def _can_end_objects(manifest: Object, live: Object | None) -> bool:
    """Return whether a controller could remove something in response to this write."""
    is_workload = bool(pod_spec(manifest)) or _kind(manifest) in (_AUTOSCALER, "Job.batch", "CronJob.batch")
    if live is None:
        return is_workload and (_kind(manifest) == _AUTOSCALER or bool(dig(manifest, "spec", "selector")))
    return (is_workload or is_custom(manifest["apiVersion"])) and bool(differences(manifest, live))


def _would_adopt(workload: Object, other: Object) -> bool:
    """Return whether a workload takes over a pod or ReplicaSet that has no controller, as after --cascade=orphan."""
    selector = dig(workload, "spec", "selector") if pod_spec(workload) else None
    adopted = {"Deployment": "ReplicaSet", "DeploymentConfig": "ReplicationController"}.get(workload["kind"], "Pod")
    is_controlled = any(each.get("controller") for each in entries(other, "metadata", "ownerReferences"))
    if not selector or other["kind"] != adopted or is_controlled:
        return False
    # A ReplicationController's selector is a plain map of labels.
    selector = selector if selector.keys() & {"matchLabels", "matchExpressions"} else {"matchLabels": selector}
    return matches_selector(selector, dig(other, "metadata", "labels") or {})


def _is_removed_when_done(job: Object) -> bool:
    expires = dig(job, "spec", "ttlSecondsAfterFinished") is not None
    return _kind(job) == "Job.batch" and (expires or bool(job["metadata"].get("ownerReferences")))


def _is_ephemeral(claim: Object, pod: Object) -> bool:
    """Return whether the claim is the pod's ephemeral volume, which is meant to go with it."""
    names = (each["name"] for each in entries(pod, "spec", "volumes") if "ephemeral" in each)
    return claim["metadata"]["name"] in (f"{pod['metadata']['name']}-{name}" for name in names)


def _kind(obj: Object) -> str:
    return group_kind(obj["apiVersion"], obj["kind"])


def _namespace(obj: Object) -> str:
    return str(obj["metadata"].get("namespace", ""))


def _uid(obj: Object) -> str:
    return str(obj["metadata"].get("uid"))
