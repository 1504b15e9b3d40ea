"""Find a pod's workload in the backup, and predict what its controller will do with the pod.

Sources: Kubernetes' `pkg/controller/{deployment,statefulset,daemon}`.
"""

from collections import defaultdict
from enum import Enum, auto
from functools import cache, cached_property, lru_cache

from holdfast.objects.editing import Edits
from holdfast.objects.etcd_key import ParsedKey
from holdfast.planning.object_restore.manifest import Object, dig
from holdfast.planning.object_restore.workloads import entries
from holdfast.planning.running.pod_facts import Owner, Pod, controller_of
from holdfast.planning.running.records import METADATA, Mix, Records, labels_of, uid_of
from holdfast.planning.undoes.changes import is_terminating

_REVISION_WITHOUT_DATA = {**METADATA, "ControllerRevision": {"metadata", "revision"}}
_ONLY_METADATA = {**METADATA, "ControllerRevision": {"metadata"}, "Pod": {"metadata"}, "ReplicaSet": {"metadata"}}
_ROLLING_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
# Pods are judged workload by workload.
_CACHED_OBJECTS = 64


class Course(Enum):
    """What the restored workload's controller does with a pod that is newer than the backup."""

    KEEPS = auto()  # it has the backup's template
    ROLLS_BACK = auto()
    RECREATES = auto()  # it stops all pods before it starts the backup's
    UNKNOWN = auto()  # it might leave the pod running with another template


class Workloads:
    def __init__(self, mix: Mix) -> None:
        self._mix = mix
        self._read = lru_cache(_CACHED_OBJECTS)(self._read_owner)
        self._top = cache(self._find_top)
        self.original = cache(self._find_original)

    def of(self, pod: Pod, records: Records) -> Owner | None:
        """Return the object that people manage, such as the Deployment of a pod's ReplicaSet."""
        return self._top(records, pod.owner) if pod.owner else None

    def in_backup(self, workload: Owner) -> Object:
        """Return the workload, or {} if the backup lacks it or is deleting it."""
        found = self._read(self._mix.backup, workload)
        return {} if is_terminating(found) else found

    def course(self, workload: Owner, pod: Pod) -> Course:
        restored = self.in_backup(workload)
        spec = restored.get("spec") or {}
        match workload.group, workload.kind:
            case "apps", "Deployment" if pod.owner:
                if _template(self._read(self._mix.newest, pod.owner)) == _template(restored):
                    return Course.KEEPS
                if spec.get("paused"):
                    return Course.UNKNOWN
                return Course.RECREATES if dig(spec, "strategy", "type") == "Recreate" else Course.ROLLS_BACK
            case "apps", "StatefulSet" | "DaemonSet":
                return self._course_by_revision(workload, restored, pod)
        # Nothing is known about other controllers, so their object must not have changed.
        is_unchanged = _generation(restored) == _generation(self._read(self._mix.newest, workload))
        has_controller = pod.owner is not None and self.in_backup(pod.owner)
        return Course.KEEPS if is_unchanged and has_controller else Course.UNKNOWN

    def _course_by_revision(self, workload: Owner, restored: Object, pod: Pod) -> Course:
        wanted = self._newest_revisions.get(workload.uid)
        if wanted is None or _generation(restored) != dig(restored, "status", "observedGeneration"):
            return Course.UNKNOWN
        strategy = dig(restored, "spec", "updateStrategy")
        partition = dig(strategy, "rollingUpdate", "partition") or 0
        first = dig(restored, "spec", "ordinals", "start") or 0
        is_held_back = partition > 0 and int(pod.key.name.rpartition("-")[2]) < first + partition
        if is_held_back:
            wanted = dig(restored, "status", "currentRevision")
        if revision_key(pod).name == wanted:
            return Course.KEEPS
        return Course.UNKNOWN if is_held_back or dig(strategy, "type") == "OnDelete" else Course.ROLLS_BACK

    @cached_property
    def _newest_revisions(self) -> dict[str, str]:
        """The name of the ControllerRevision with each workload's template, by the workload's UID."""
        found = defaultdict[str, list[tuple[int, str]]](list)
        for key in self._mix.backup.keys_of("controllerrevisions"):
            revision = self._mix.backup.read(key, _REVISION_WITHOUT_DATA)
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
        key = ParsedKey(f"{workload.kind.lower()}s", workload.namespace, workload.name)
        if workload.group != "apps" or workload.kind not in _ROLLING_KINDS or not self._mix.differs(key):
            return workload
        old = self._mix.backup.read(key)
        if not old or uid_of(old) == workload.uid:
            return workload
        new = self._read(self._mix.newest, workload)
        return workload._replace(uid=uid_of(old)) if new and _identity(old) == _identity(new) else workload

    def adoption(self, workload: Owner, key: ParsedKey) -> Edits:
        """Return the edits that hand a recreated workload's pod or revision over to the backup's."""
        references = entries(self._mix.newest.read(key, _ONLY_METADATA), "metadata", "ownerReferences")
        adopted = [each | {"uid": workload.uid} if each.get("controller") else each for each in references]
        return {} if adopted == references else {"metadata.ownerReferences": adopted}

    @staticmethod
    def _read_owner(records: Records, owner: Owner) -> Object:
        """A reference has the kind, and a key the plural, so this tries each custom resource of the group."""
        resources = [each for each in records.resources if each.endswith(f".{owner.group}")]
        for resource in resources or [f"{owner.kind.lower()}s"]:
            for namespace in (owner.namespace, ""):
                found = records.read(ParsedKey(resource, namespace, owner.name))
                if uid_of(found) == owner.uid:
                    return found
        return {}


def revision_key(pod: Pod) -> ParsedKey:
    """Return the key of the ReplicaSet or ControllerRevision with a pod's template."""
    if pod.owner and pod.owner.kind == "ReplicaSet":
        return ParsedKey("replicasets", pod.key.namespace, pod.owner.name)
    name = pod.labels.get("controller-revision-hash", "")
    if pod.owner and pod.owner.kind == "DaemonSet":
        name = f"{pod.owner.name}-{name}"
    return ParsedKey("controllerrevisions", pod.key.namespace, name)


def _identity(workload: Object) -> tuple[object, ...]:
    """A StatefulSet never gets past an adopted pod that lacks one of its claims."""
    claims = {dig(each, "metadata", "name") for each in entries(workload, "spec", "volumeClaimTemplates")}
    return dig(workload, "spec", "selector"), dig(workload, "spec", "serviceName"), claims


def _generation(obj: Object) -> object:
    return dig(obj, "metadata", "generation")


def _template(obj: Object) -> tuple[object, ...]:
    template = dig(obj, "spec", "template") or {}
    labels = {name: value for name, value in labels_of(template).items() if name != "pod-template-hash"}
    return labels, dig(template, "metadata", "annotations") or {}, template.get("spec")
