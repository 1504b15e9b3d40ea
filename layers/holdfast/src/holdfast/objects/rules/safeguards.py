"""Change or refuse a write that would make a controller delete data.

The plan applies these rules, and each write applies them again to the object that it has just read.

Among other rules, volumes are created with the policy `Retain`, a StatefulSet that would delete its claims is never
scaled down, and a CRD is not overwritten if existing objects would lose a field.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from holdfast.common.text.name_lists import join_first
from holdfast.objects.rules.candidates import CRD_GROUP_KIND, Candidate, Obstacle
from holdfast.objects.rules.manifest import Object, clone, dig, group_kind, manifest_of
from holdfast.objects.rules.workloads import STATEFUL_SET, entries, ordinals, replicas

# Returns the live objects of an API version and kind in a namespace: all of them, or the one with the given name. The
# list of autoscalers includes those that are about to be restored.
type Neighbours = Callable[[str, str, str, str], Iterable[Object]]

_MAX_SINGLE_READS = 500
_POLICY = ("spec", "persistentVolumeReclaimPolicy")
_PRESERVES = "x-kubernetes-preserve-unknown-fields"
_RETENTION = ("spec", "persistentVolumeClaimRetentionPolicy")


class SafeWrite(NamedTuple):
    manifest: Object
    notes: tuple[str, ...] = ()  # how it differs from the backup
    obstacle: Obstacle | None = None  # set if no version of it can be written safely


def safeguard(manifest: Object, live: Object | None, neighbours: Neighbours) -> SafeWrite:
    """Return what may be written in place of `live`, or created if that is None."""
    kind = group_kind(manifest["apiVersion"], manifest["kind"])
    if kind in _RULES:
        write = _Write(clone(manifest), manifest_of(live) if live else None, neighbours)
        notes = tuple(_RULES[kind](write))
        return SafeWrite(write.manifest, notes)
    hazard = _HAZARDS[kind](_Write(manifest, live, neighbours)) if kind in _HAZARDS else ""
    return SafeWrite(manifest, obstacle=Obstacle("object_unsafe", hazard) if hazard else None)


def unreserved_volume(selected: Iterable[Candidate], neighbours: Neighbours) -> Obstacle | None:
    """Return the obstacle for every copy of a claim, if one could bind to the volume of any original."""
    names = dict.fromkeys(each.original_volume for each in selected if each.original_volume)
    queries = [""] if len(names) > _MAX_SINGLE_READS else names
    for volume in (each for query in queries for each in neighbours("v1", "PersistentVolume", "", query)):
        if (name := volume["metadata"]["name"]) in names and not dig(volume, "spec", "claimRef"):
            return Obstacle("object_unsafe", f"could take the original's volume {name}, which is not reserved")
    return None


class _Write(NamedTuple):
    manifest: Object
    live: Object | None
    neighbours: Neighbours

    def put(self, value: Any, *path: str) -> bool:
        """Set a field, or remove it if `value` is None. Return whether that changed it."""
        if dig(self.manifest, *path) == value:
            return False
        parent = self.manifest
        for name in path[:-1]:
            parent = parent.setdefault(name, {})
        if value is None:
            del parent[path[-1]]
        else:
            parent[path[-1]] = value
        return True

    def keep_live(self, *path: str) -> bool:
        """Leave a field of an existing object as it is. Return whether the backup has another value."""
        return self.live is not None and self.put(dig(self.live, *path), *path)

    def keep_retaining(self, *path: str) -> bool:
        """Set a deletion policy to Retain, unless the live object already has the backup's policy."""
        return dig(self.manifest, *path) not in (None, dig(self.live, *path)) and self.put("Retain", *path)


def _volume(write: _Write) -> Iterator[str]:
    """Kubernetes deletes a disk as soon as the volume's policy is not Retain and its claim is gone or not its own."""
    if write.keep_retaining(*_POLICY):
        yield "with reclaim policy Retain, to protect the disk"
    if write.keep_live("spec", "claimRef"):
        yield "keeps its current claim"
    for path in (("spec", "capacity"), ("metadata", "annotations", "pv.kubernetes.io/provisioned-by")):
        write.keep_live(*path)
    if write.live is None and (reference := dig(write.manifest, "spec", "claimRef")):
        # A claim that has lost its volume accepts it again only with the claim's own uid.
        for claim in write.neighbours("v1", "PersistentVolumeClaim", reference.get("namespace"), reference.get("name")):
            if dig(claim, "spec", "volumeName") == write.manifest["metadata"]["name"]:
                reference["uid"] = claim["metadata"]["uid"]


def _claim(write: _Write) -> Iterator[str]:
    if write.keep_live("spec", "resources"):
        yield "keeps its current size"


def _configuration(write: _Write) -> Iterator[str]:
    if write.manifest.get("immutable") and write.keep_live("immutable"):
        yield "not made immutable, so that the overwrite can be undone"


def _snapshot_content(write: _Write) -> Iterator[str]:
    """The snapshot controller treats a VolumeSnapshotContent as Kubernetes treats a volume."""
    if write.keep_retaining("spec", "deletionPolicy"):
        yield "with deletion policy Retain, to protect the snapshot"
    if write.live is None:
        for name in ("uid", "resourceVersion"):
            write.put(None, "spec", "volumeSnapshotRef", name)
    elif write.keep_live("spec", "volumeSnapshotRef"):
        yield "keeps its current VolumeSnapshot"


def _stateful_set(write: _Write) -> Iterator[str]:
    """With `whenScaled: Delete`, a StatefulSet deletes the claims of every pod that is outside its range."""
    for policy in ("whenDeleted", "whenScaled") if write.live else ():
        if write.keep_retaining(*_RETENTION, policy):
            yield f"with {policy} Retain, to protect its claims"
    if dig(write.manifest, *_RETENTION, "whenScaled") != "Delete":
        return
    wanted, metadata = ordinals(write.manifest), write.manifest["metadata"]
    current = ordinals(write.live) if write.live else range(0)
    if current and not (current[0] in wanted and current[-1] in wanted):
        write.keep_live("spec", "replicas")
        write.keep_live("spec", "ordinals")
        yield "keeps its replicas: scaling down would delete claims"
        return
    if write.live and current == wanted:
        return
    # New pods take the claims that earlier ones left behind, and an autoscaler may remove those pods again.
    autoscalers = write.neighbours("autoscaling/v2", "HorizontalPodAutoscaler", metadata.get("namespace", ""), "")
    targets = (dig(each, "spec", "scaleTargetRef") for each in autoscalers)
    if any((dig(each, "kind"), dig(each, "name")) == ("StatefulSet", metadata["name"]) for each in targets):
        write.put("Retain", *_RETENTION, "whenScaled")
        yield "with whenScaled Retain, to protect its claims from the autoscaler"
        return
    # Pods outlive their StatefulSet if it was deleted with --cascade=orphan.
    names = (each["metadata"]["name"] for each in write.neighbours("v1", "Pod", metadata.get("namespace", ""), ""))
    numbers = (number for stem, _, number in (each.rpartition("-") for each in names) if stem == metadata["name"])
    if any(each.isdecimal() and int(each) not in wanted for each in numbers):
        write.put("Retain", *_RETENTION, "whenScaled")
        yield "with whenScaled Retain, to protect the claims of surplus pods"


def _job(write: _Write) -> Iterator[str]:
    if write.keep_live("spec", "ttlSecondsAfterFinished"):
        yield "keeps its time to live, because what it owns is deleted with it"


def _cron_job(write: _Write) -> Iterator[str]:
    """A CronJob deletes the Jobs beyond its history limits, with all that they own."""
    for name, default in (("successfulJobsHistoryLimit", 3), ("failedJobsHistoryLimit", 1)):
        limits = [(dig(each, "spec") or {}).get(name, default) for each in (write.manifest, write.live)]
        if write.live and limits[0] < limits[1]:
            write.keep_live("spec", name)
            yield f"keeps its {name}, because what its Jobs own is deleted with them"
    if dig(write.manifest, "spec", "concurrencyPolicy") == "Replace" and write.keep_live("spec", "concurrencyPolicy"):
        yield "keeps its concurrencyPolicy, because Replace would delete a running Job"


def _pod_hazard(write: _Write) -> str:
    metadata = write.manifest["metadata"]
    name, _, number = metadata["name"].rpartition("-")
    for each in (
        write.neighbours("apps/v1", "StatefulSet", metadata.get("namespace", ""), name)
        if name and number.isdecimal()
        else ()
    ):
        if dig(each, *_RETENTION, "whenScaled") == "Delete" and int(number) not in ordinals(each):
            return f"StatefulSet/{name} would delete it as surplus, with its claims"
    return ""


def _autoscaler_hazard(write: _Write) -> str:
    spec = write.manifest.get("spec")
    target, fewest = dig(spec, "scaleTargetRef"), dig(spec, "minReplicas")
    if dig(target, "kind") != "StatefulSet":
        return ""
    for each in write.neighbours("apps/v1", "StatefulSet", write.manifest["metadata"]["namespace"], target.get("name")):
        if dig(each, *_RETENTION, "whenScaled") == "Delete" and replicas(each) > (1 if fewest is None else fewest):
            return f"could scale StatefulSet/{target['name']} down, which deletes claims; set its whenScaled to Retain"
    return ""


def _definition_hazard(write: _Write) -> str:
    """The API server drops every field of a stored custom resource that the schema does not allow."""
    if write.live is None:
        return ""
    if _storage(write.manifest) != _storage(write.live):
        return "another storage version or conversion could drop fields of existing objects"
    schemas = {each.get("name"): _schema(each) for each in entries(write.manifest, "spec", "versions")}
    dropped: list[str] = []
    for version in entries(write.live, "spec", "versions"):
        name = version.get("name")
        dropped += _dropped(_schema(version), schemas[name], str(name)) if name in schemas else [str(name)]
    return f"existing objects would lose {join_first(dropped, 3)}" if dropped else ""


def _storage(definition: Object) -> tuple[object, ...]:
    stored = [each.get("name") for each in entries(definition, "spec", "versions") if each.get("storage")]
    return stored, dig(definition, "spec", "conversion", "strategy") or "None"


def _schema(version: Object) -> Any:
    return dig(version, "schema", "openAPIV3Schema")


def _dropped(current: Any, older: Any, path: str) -> Iterator[str]:
    """Yield the paths at which the `current` schema keeps values that the `older` one prunes."""
    if any(dig(current, each) and not dig(older, each) for each in (_PRESERVES, "x-kubernetes-embedded-resource")):
        yield path
    elif dig(current, _PRESERVES) or dig(current, "additionalProperties"):
        # Such a node accepts any field, but one that the older schema declares is pruned by its own rules.
        declared = (dig(older, "properties") or {}).items()
        yield from (
            f"{path}.{name}" for name, each in declared if dig(current, "properties", name) is None and _prunes(each)
        )
    children: list[tuple[str, tuple[str, ...]]] = [
        (f"{path}.{name}", ("properties", name)) for name in dig(current, "properties") or ()
    ]
    children += [(f"{path}[*]", (name,)) for name in ("items", "additionalProperties") if dig(current, name)]
    for child, location in children:
        if (counterpart := dig(older, *location)) is not None:
            yield from _dropped(dig(current, *location), counterpart, child)
        elif not dig(older, _PRESERVES):
            yield child


def _prunes(schema: Any) -> bool:
    """Return whether a schema drops the unknown fields of some object."""
    if dig(schema, "type") == "object" and not (dig(schema, _PRESERVES) or dig(schema, "additionalProperties")):
        return True
    children = (*(dig(schema, "properties") or {}).values(), dig(schema, "items"), dig(schema, "additionalProperties"))
    return any(_prunes(each) for each in children if isinstance(each, dict))


_RULES = {
    "ConfigMap": _configuration,
    "Secret": _configuration,
    "PersistentVolume": _volume,
    "PersistentVolumeClaim": _claim,
    "VolumeSnapshotContent.snapshot.storage.k8s.io": _snapshot_content,
    STATEFUL_SET: _stateful_set,
    "Job.batch": _job,
    "CronJob.batch": _cron_job,
}
_HAZARDS = {
    "Pod": _pod_hazard,
    "HorizontalPodAutoscaler.autoscaling": _autoscaler_hazard,
    CRD_GROUP_KIND: _definition_hazard,
}
