"""What the selection needs to know about a pod, without keeping the pod in memory."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from holdfast.formats.kubernetes.decoder import SharedParts
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import is_terminating
from holdfast.restore.workloads.rules.records import METADATA, Records, SnapshotMerge, condition_of, labels_of, uid_of

_WANTED = {
    "ObjectMeta": set(METADATA["ObjectMeta"]) - {"name", "annotations"},
    "PodSpec": {
        "volumes",
        "containers",
        "initContainers",
        "restartPolicy",
        "serviceAccountName",
        "nodeName",
        "hostNetwork",
    },
    "Container": {"image", "env", "envFrom"},
    "EnvVar": {"valueFrom"},
    "VolumeProjection": {"secret", "configMap"},
    "PodStatus": {"phase", "conditions", "podIP", "qosClass", "resourceClaimStatuses", "containerStatuses"},
    "ContainerStatus": {"restartCount"},
    "PodCondition": {"type", "status"},
}
# The fields of volumes and environment variables that name another object.
_REFERENCES = {
    "configmaps": (("configMap", "name"), ("configMapRef", "name"), ("configMapKeyRef", "name")),
    "secrets": (("secret", "secretName"), ("secret", "name"), ("secretRef", "name"), ("secretKeyRef", "name")),
    "persistentvolumeclaims": (("persistentVolumeClaim", "claimName"),),
}


class Owner(NamedTuple):
    """An object's controller. `group` is "" for the core group."""

    group: str
    kind: str
    namespace: str
    name: str
    uid: str


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod `is_service` if it has a controller, and runs until it is stopped, unlike a Job's or a static pod."""

    key: ParsedKey
    uid: str
    owner: Owner | None
    node: str
    address: str
    labels: dict[str, str]
    images: tuple[str, ...]
    needs: frozenset[ParsedKey]
    qos_class: str | None
    is_service: bool
    is_ready: bool
    has_ready_containers: bool
    has_own_address: bool
    is_finished: bool
    is_terminating: bool
    restarts: int = 0

    @property
    def claims(self) -> list[ParsedKey]:
        return [key for key in self.needs if key.resource == "persistentvolumeclaims"]

    @property
    def is_active(self) -> bool:
        return not (self.is_finished or self.is_terminating)

    @property
    def is_static(self) -> bool:
        return self.owner is not None and self.owner.kind == "Node"


type Pods = dict[ParsedKey, Pod]


def read_pods(merge: SnapshotMerge) -> tuple[Pods, Pods]:
    """Return the pods of the backup and of the newest state."""
    shared: SharedParts = {}  # replicas have the same owner, environment and volumes
    before = {key: read_pod(merge.backup, key, shared) for key in merge.backup.keys_of("pods")}
    return before, {
        key: read_pod(merge.newest, key, shared) if merge.differs(key) else before[key]
        for key in merge.newest.keys_of("pods")
    }


def controller_of(obj: Object, namespace: str) -> Owner | None:
    controllers = (each for each in entries(obj, "metadata", "ownerReferences") if each.get("controller"))
    return next((owner_of(each, namespace) for each in controllers), None)


def owner_of(reference: Object, namespace: str) -> Owner:
    group = reference["apiVersion"].rpartition("/")[0]
    return Owner(group, reference["kind"], namespace, reference["name"], reference["uid"])


def read_pod(records: Records, key: ParsedKey, shared: SharedParts | None = None) -> Pod:
    pod = records.read(key, _WANTED, shared)
    spec, status, owner = pod.get("spec") or {}, pod.get("status") or {}, controller_of(pod, key.namespace)
    containers = [*entries(spec, "initContainers"), *entries(spec, "containers")]
    return Pod(
        key=key,
        uid=uid_of(pod),
        owner=owner,
        node=spec.get("nodeName", ""),
        address=status.get("podIP", ""),
        labels=labels_of(pod),
        images=tuple(each.get("image", "") for each in containers),
        needs=frozenset(
            ParsedKey(resource, key.namespace, name) for resource, name in _needs(key, pod, containers) if name
        ),
        qos_class=status.get("qosClass"),
        is_service=owner is not None and owner.kind != "Node" and spec.get("restartPolicy", "Always") == "Always",
        is_ready=condition_of(pod, "Ready") == "True",
        has_ready_containers=condition_of(pod, "ContainersReady") == "True",
        has_own_address=bool(status.get("podIP")) and not spec.get("hostNetwork"),
        is_finished=status.get("phase") in ("Succeeded", "Failed"),
        is_terminating=is_terminating(pod),
        restarts=sum(each.get("restartCount", 0) for each in entries(status, "containerStatuses")),
    )


def _needs(key: ParsedKey, pod: Object, containers: list[Object]) -> Iterator[tuple[str, str | None]]:
    yield "serviceaccounts", dig(pod, "spec", "serviceAccountName")
    for claim in entries(pod, "status", "resourceClaimStatuses"):
        yield "resourceclaims", claim.get("resourceClaimName")
    sources = []
    for volume in entries(pod, "spec", "volumes"):
        sources += [volume, *entries(volume, "projected", "sources")]
        if "ephemeral" in volume:
            yield "persistentvolumeclaims", f"{key.name}-{volume['name']}"
    for container in containers:
        sources += entries(container, "envFrom")
        sources += [each["valueFrom"] for each in entries(container, "env") if each.get("valueFrom")]
    for resource, paths in _REFERENCES.items():
        yield from ((resource, dig(source, *path)) for source in sources for path in paths if path[0] in source)
