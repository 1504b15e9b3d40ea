"""Find a pod's workload in the backup, and predict what its controller will do with the pod.

Sources: Kubernetes' `pkg/controller/{deployment,statefulset,daemon}`.
"""

from collections import defaultdict
from enum import Enum, auto
from functools import cache, cached_property, lru_cache

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import is_terminating
from holdfast.restore.workloads.rules.owners import find_owner
from holdfast.restore.workloads.rules.pod_facts import Owner, Pod, controller_of, owner_of
from holdfast.restore.workloads.rules.records import METADATA, Records, SnapshotMerge, labels_of, uid_of

_REVISION_WITHOUT_DATA = {**METADATA, "ControllerRevision": {"metadata", "revision"}}
_ONLY_METADATA = {**METADATA, "ControllerRevision": {"metadata"}, "Pod": {"metadata"}, "ReplicaSet": {"metadata"}}
# Pods are judged workload by workload.
_CACHED_OBJECTS = 64
_AUTOSCALERS = "horizontalpodautoscalers"


class Course(Enum):
    """What the restored workload's controller does with a pod that is newer than the backup."""

    KEEPS = auto()  # it has the backup's template
    ROLLS_BACK = auto()
    RECREATES = auto()  # it stops all pods before it starts the backup's
    UNKNOWN = auto()  # it might leave the pod running with another template


_STRATEGIES = {"RollingUpdate": Course.ROLLS_BACK, "Recreate": Course.RECREATES}


class Workloads:
    def __init__(self, merge: SnapshotMerge) -> None:
        self._merge = merge
        self._read = lru_cache(_CACHED_OBJECTS)(self._read_owner)
        self._top = cache(self._find_top)
        self.original = cache(self._find_original)

    def of(self, pod: Pod, records: Records) -> Owner | None:
        """Return the object that people manage, such as the Deployment of a pod's ReplicaSet."""
        return self._top(records, pod.owner) if pod.owner else None

    def in_backup(self, workload: Owner) -> Object:
        """Return the workload, or {} if the backup lacks it or is deleting it."""
        found = self._read(self._merge.backup, workload)
        return {} if is_terminating(found) else found

    def restored(self, workload: Owner) -> Object:
        """Like `in_backup`, but with an autoscaler's count."""
        found, replicas = self.in_backup(workload), self.autoscaled.get(workload)
        return found if replicas is None or not found else found | {"spec": found["spec"] | {"replicas": replicas}}

    @cached_property
    def autoscaled(self) -> dict[Owner, int]:
        """The replica counts that autoscalers have changed or `make_room` has kept, by the backup's workload."""
        return autoscaled_replicas(self._merge)

    def make_room(self, workload: Owner, pod: Pod) -> int | None:
        """Keep a StatefulSet's newer replica count if the backup's would stop just some pods, and this one among them.

        Returns the count that would have been restored.
        """
        restored, newest = (
            self.restored(workload),
            self._read(self._merge.newest, self.of(pod, self._merge.newest) or workload),
        )
        wanted, now = dig(restored, "spec", "replicas"), dig(newest, "spec", "replicas")
        if not (wanted and now and is_surplus(restored, pod)) or now <= wanted:
            return None
        self.autoscaled[workload] = now
        return int(wanted)

    def course(self, workload: Owner, pod: Pod) -> Course:
        restored = self.in_backup(workload)
        if workload.group == "apps" and workload.kind in ("StatefulSet", "DaemonSet"):
            return self._course_by_revision(workload, restored, pod)
        if pod.owner and pod.owner.kind == "ReplicaSet" != workload.kind and dig(restored, "spec", "template", "spec"):
            if _template(self._read(self._merge.newest, pod.owner)) == _template(restored):
                return Course.KEEPS
            if (workload.group, workload.kind) == ("apps", "Deployment"):
                return self.strategy(workload, pod)
        # Nothing is known about other controllers, so only an unchanged object is sure to keep its pods.
        is_unchanged = _intention(restored) == _intention(self._read(self._merge.newest, workload))
        return Course.KEEPS if is_unchanged else Course.UNKNOWN

    def strategy(self, workload: Owner, pod: Pod) -> Course:
        """Return what the controller does with a pod whose revision is outdated."""
        spec = self.restored(workload).get("spec") or {}
        if workload.group != "apps" or workload.kind == "ReplicaSet" or spec.get("paused") or _is_held_back(spec, pod):
            return Course.UNKNOWN
        name = dig(spec, "strategy" if workload.kind == "Deployment" else "updateStrategy", "type")
        return _STRATEGIES.get(name or "RollingUpdate", Course.UNKNOWN)

    def _course_by_revision(self, workload: Owner, restored: Object, pod: Pod) -> Course:
        wanted = self._newest_revisions.get(workload.uid)
        if wanted is None or _generation(restored) != dig(restored, "status", "observedGeneration"):
            return Course.UNKNOWN
        if _is_held_back(restored.get("spec") or {}, pod):
            wanted = dig(restored, "status", "currentRevision")
        return Course.KEEPS if revision_key(pod).name == wanted else self.strategy(workload, pod)

    @cached_property
    def _newest_revisions(self) -> dict[str, str]:
        """The name of the ControllerRevision with each workload's template, by the workload's UID."""
        found = defaultdict[str, list[tuple[int, str]]](list)
        for key in self._merge.backup.keys_of("controllerrevisions"):
            revision = self._merge.backup.read(key, _REVISION_WITHOUT_DATA)
            if owner := controller_of(revision, key.namespace):
                found[owner.uid].append((revision.get("revision", 0), key.name))
        return {uid: max(revisions)[1] for uid, revisions in found.items()}

    def _find_top(self, records: Records, owner: Owner) -> Owner:
        if (owner.group, owner.kind) != ("apps", "ReplicaSet"):
            return owner
        replica_set = records.read(ParsedKey("replicasets", owner.namespace, owner.name), _ONLY_METADATA)
        return (uid_of(replica_set) == owner.uid and controller_of(replica_set, owner.namespace)) or owner

    def _find_original(self, workload: Owner) -> Owner:
        """Return the backup's workload that a recreated one has replaced, if that can adopt its pods."""
        key = find_owner(self._merge.backup, workload)
        if key is None or workload.kind == "ReplicaSet" or not self._merge.differs(key):
            return workload
        old = self._merge.backup.read(key)
        if not old or uid_of(old) == workload.uid:
            return workload
        new = self._read(self._merge.newest, workload)
        return workload._replace(uid=uid_of(old)) if new and _identity(old) == _identity(new) else workload

    def adoption(self, workload: Owner, key: ParsedKey) -> Edits:
        """Return the edits that hand a recreated workload's pod or revision over to the backup's."""
        references = entries(self._merge.newest.read(key, _ONLY_METADATA), "metadata", "ownerReferences")
        adopted = [each | {"uid": workload.uid} if each.get("controller") else each for each in references]
        return {} if adopted == references else {"metadata.ownerReferences": adopted}

    @staticmethod
    def _read_owner(records: Records, owner: Owner) -> Object:
        found = records.read(key) if (key := find_owner(records, owner)) else {}
        return found if uid_of(found) == owner.uid else {}


def revision_key(pod: Pod) -> ParsedKey:
    """Return the key of the ReplicaSet or ControllerRevision with a pod's template."""
    if pod.owner and pod.owner.kind == "ReplicaSet":
        return ParsedKey("replicasets", pod.key.namespace, pod.owner.name)
    name = pod.labels.get("controller-revision-hash", "")
    if pod.owner and pod.owner.kind == "DaemonSet":
        name = f"{pod.owner.name}-{name}"
    return ParsedKey("controllerrevisions", pod.key.namespace, name)


def is_surplus(workload: Object, pod: Pod) -> bool:
    """Return whether a StatefulSet has no place for the pod's ordinal."""
    ordinal = pod.key.name.rpartition("-")[2]
    if workload.get("kind") != "StatefulSet" or not ordinal.isdecimal():
        return False
    first, replicas = dig(workload, "spec", "ordinals", "start") or 0, dig(workload, "spec", "replicas")
    return not first <= int(ordinal) < first + (1 if replicas is None else replicas)


def stops_first(workload: Object) -> bool:
    """Return whether a rolling update may stop a pod that has no successor yet, even if it is a Service's only one."""
    spec = workload.get("spec") or {}
    if workload.get("kind") == "DaemonSet":
        return dig(spec, "updateStrategy", "rollingUpdate", "maxSurge") in (None, 0, "0%")
    if workload.get("kind") != "Deployment":
        return True
    limits, replicas = dig(spec, "strategy", "rollingUpdate") or {}, spec.get("replicas", 1)
    unavailable = limits.get("maxUnavailable", 0)
    if isinstance(unavailable, str):
        unavailable = int(unavailable.removesuffix("%")) * replicas // 100
    return bool(max(unavailable, limits.get("maxSurge") in (0, "0%")) >= replicas)


def _identity(workload: Object) -> tuple[object, ...]:
    """A StatefulSet never gets past an adopted pod that lacks one of its claims."""
    claims = {dig(each, "metadata", "name") for each in entries(workload, "spec", "volumeClaimTemplates")}
    return dig(workload, "spec", "selector"), dig(workload, "spec", "serviceName"), claims


def _is_held_back(spec: Object, pod: Pod) -> bool:
    partition = dig(spec, "updateStrategy", "rollingUpdate", "partition") or 0
    first = dig(spec, "ordinals", "start") or 0
    return partition > 0 and int(pod.key.name.rpartition("-")[2]) < first + partition


def _intention(obj: Object) -> Object:
    """Return what decides how the pods look. Their number does not."""
    return {name: value for name, value in (obj.get("spec") or {}).items() if name != "replicas"}


def _generation(obj: Object) -> object:
    return dig(obj, "metadata", "generation")


def _template(obj: Object) -> tuple[object, ...]:
    template = dig(obj, "spec", "template") or {}
    labels = {name: value for name, value in labels_of(template).items() if not name.endswith("pod-template-hash")}
    return labels, dig(template, "metadata", "annotations") or {}, template.get("spec")


def autoscaled_replicas(merge: SnapshotMerge) -> dict[Owner, int]:
    """Return the counts that differ from the backup's, within the limits of the backup's autoscalers.

    An autoscaler is off while its workload has no replicas, so zero is a person's count, and goes back.
    """
    scaled_now, found = {_target(merge.newest, key) for key in merge.newest.keys_of(_AUTOSCALERS)}, {}
    for autoscaler in merge.backup.keys_of(_AUTOSCALERS):
        target = _target(merge.backup, autoscaler)
        key = find_owner(merge.backup, target) if target and target in scaled_now else None
        if not (target and key and merge.differs(key)):
            continue
        old, limits = merge.backup.read(key), merge.backup.read(autoscaler)["spec"]
        before, now = dig(old, "spec", "replicas"), dig(merge.newest.read(key), "spec", "replicas")
        if not (isinstance(before, int) and isinstance(now, int) and now):
            continue
        replicas = min(max(now, limits.get("minReplicas") or 1), limits.get("maxReplicas") or now)
        if replicas != before:
            found[target._replace(uid=uid_of(old))] = replicas
    return found


def _target(records: Records, key: ParsedKey) -> Owner | None:
    reference = dig(records.read(key), "spec", "scaleTargetRef") if records.is_readable(key) else None
    return owner_of({"apiVersion": "apps/v1", "uid": "", **reference}, key.namespace) if reference else None
