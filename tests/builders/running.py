"""Nodes, workloads and pods as Kubernetes' controllers write them, and the result of mixing two such states."""

import json
from collections.abc import Iterable
from typing import Any

from builders.undoes import Object, obj, pod_template
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.restore.workloads.rules.records import Records
from holdfast.restore.workloads.rules.selection import select_running

SYSTEM = obj("Namespace", "kube-system", {"uid": "first"})
_IRREGULAR = {"Endpoints": "endpoints", "BlockAffinity": "blockaffinities", "CiliumIdentity": "ciliumidentities"}
_IRREGULAR["IPAddress"] = "ipaddresses"
_BUILT_IN_GROUPS: tuple[str, ...] = (
    *("", "apps", "batch", "autoscaling", "coordination.k8s.io", "discovery.k8s.io", "storage.k8s.io"),
    *("admissionregistration.k8s.io", "networking.k8s.io", "rbac.authorization.k8s.io"),
)


def named(kind: str, path: str, meta: Object | None = None, **fields: Any) -> Object:
    """Like `obj`, with a UID that follows from the name."""
    return obj(kind, path, {"uid": f"{kind}-{path}"} | (meta or {}), **fields)


def owned_by(owner: Object) -> Object:
    reference = {name: owner[name] for name in ("apiVersion", "kind")} | {"controller": True}
    return {"ownerReferences": [reference | {name: owner["metadata"][name] for name in ("name", "uid")}]}


def node(name: str, meta: Object | None = None, ready: str = "True", release: str = "v1.34.3", **spec: Any) -> Object:
    status = {"conditions": [{"type": "Ready", "status": ready}], "nodeInfo": {"kubeletVersion": release}}
    return named("Node", name, meta, spec=spec, status=status)


def workload(kind: str = "Deployment", version: int = 1, name: str = "web", **spec: Any) -> Object:
    spec = (
        {"template": pod_template(f"registry.example/app:{version}")}
        | ({} if kind == "DaemonSet" else {"replicas": 1})
        | spec
    )
    status = {"observedGeneration": version, "currentRevision": f"{name}-v{version}", "readyReplicas": 1}
    return named(kind, f"shop/{name}", {"generation": version}, apiVersion="apps/v1", spec=spec, status=status)


def revision(owner: Object) -> Object:
    """Return the ReplicaSet or ControllerRevision of a workload's template."""
    version = owner["metadata"]["generation"]
    path = f"shop/{owner['metadata']['name']}-v{version}"
    if owner["kind"] != "Deployment":
        return named("ControllerRevision", path, owned_by(owner), apiVersion="apps/v1", revision=version)
    spec = {name: owner["spec"][name] for name in ("replicas", "template")}
    status = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas"), spec["replicas"])
    return named("ReplicaSet", path, owned_by(owner), apiVersion="apps/v1", spec=spec, status=status)


def pod(
    name: str, owner: Object | None, on: str = "w1", *, number: int = 1, ready: str = "True", **spec: Any
) -> Object:
    """`number` decides its UID and address."""
    meta: Object = {"uid": f"{name}-{number}", "labels": {"app": "a"}}
    if owner:
        meta |= owned_by(revision(owner) if owner["kind"] == "Deployment" else owner)
        prefix = f"{owner['metadata']['name']}-" if owner["kind"] == "StatefulSet" else ""
        meta["labels"]["controller-revision-hash"] = f"{prefix}v{owner['metadata'].get('generation')}"
    conditions = [{"type": "Ready", "status": ready}]
    status = {"phase": "Running", "podIP": f"192.0.2.{number}", "qosClass": "BestEffort", "conditions": conditions}
    return obj("Pod", f"shop/{name}", meta, spec=pod_template(nodeName=on, **spec)["spec"], status=status)


def service(*pods: Object, selector: str = "a") -> list[Object]:
    """Return the Service `web` with both kinds of endpoints."""
    targets = [
        ({name: each["metadata"][name] for name in ("namespace", "name", "uid")}, each["status"]["podIP"])
        for each in pods
    ]
    labels = {
        "kubernetes.io/service-name": "web",
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    }
    endpoints = [{"addresses": [address], "targetRef": target} for target, address in targets]
    return [
        named("Service", "shop/web", spec={"selector": {"app": selector}} if selector else {}),
        named("EndpointSlice", "shop/web-x", {"labels": labels}, apiVersion="discovery.k8s.io/v1", endpoints=endpoints),
        named(
            "Endpoints",
            "shop/web",
            subsets=[{"addresses": [{"ip": ip, "targetRef": target} for target, ip in targets]}],
        ),
    ]


def changed(original: Object, path: str, value: Any) -> Object:
    """Return a copy with one field set. Spaces separate the parts of `path`."""
    name, _, rest = path.partition(" ")
    return original | {name: changed(original.get(name, {}), rest, value) if rest else value}


def disk(name: str, claim: str, policy: str = "Delete", size: str = "1Gi") -> list[Object]:
    """Return a volume and its claim in the namespace `shop`."""
    reference, storage = {"namespace": "shop", "name": claim, "uid": f"claim-of-{name}"}, {"storage": size}
    spec = {"persistentVolumeReclaimPolicy": policy, "csi": {"driver": "disks.example", "volumeHandle": name}}
    wish, status = {"volumeName": name, "resources": {"requests": storage}}, {"phase": "Bound"}
    return [
        named("PersistentVolume", name, spec=spec | {"claimRef": reference, "capacity": storage}, status=status),
        named("PersistentVolumeClaim", f"shop/{claim}", {"uid": reference["uid"]}, spec=wish, status=status),
    ]


def using(claim: str) -> Object:
    """Return the part of a pod's spec that mounts a claim."""
    return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]}


def key_of(each: Object) -> ParsedKey:
    group, plural = each["apiVersion"].rpartition("/")[0], _IRREGULAR.get(each["kind"], f"{each['kind'].lower()}s")
    resource = plural if group in _BUILT_IN_GROUPS else f"{plural}.{group}"
    return ParsedKey(resource, each["metadata"].get("namespace", ""), each["metadata"]["name"])


def records(objects: Iterable[Object], encryption_keys: Iterable[str] = ()) -> Records:
    """A later object replaces one with the same key. An object with the field `stored` has these bytes as its value."""
    values = {key_of(each): each.get("stored") or json.dumps(each).encode() for each in (SYSTEM, *objects)}
    return Records(values, values.__getitem__, list(encryption_keys))


class Mixed:
    """The restored objects. Index it with any version of an object."""

    def __init__(self, backup: list[Object], newest: list[Object], *, is_current: bool = True) -> None:
        self.selection = select_running(records(backup), records(newest), is_current=is_current)
        self.objects, newer = ({key_of(each): each for each in state} for state in (backup, newest))
        for key, version in self.selection.changes.items():
            if version:
                value = version.value(key)
                self.objects[key] = json.loads(value) if value.startswith(b"{") else newer[key]
            else:
                del self.objects[key]
        self.counts = self.selection.pods.model_dump(exclude_defaults=True)

    def __getitem__(self, each: Object) -> Object:
        return self.objects.get(key_of(each), {})

    def named(self, code: str) -> list[str]:
        """Return what the plan names under a rule."""
        return [each.name or each.subject for each in self.selection.effects if each.code == code]

    @property
    def pods(self) -> dict[str, str]:
        """Each pod's phase and Node, by its UID."""
        pods = (each for each in self.objects.values() if each["kind"] == "Pod")
        return {
            each["metadata"]["uid"]: f"{each['status']['phase']} {each['spec'].get('nodeName', '')}".strip()
            for each in pods
        }
