"""Turn a stored object into a manifest by removing everything that the cluster assigns.

How each part of an object is treated:

- uid, timestamps, `generateName`, status: New. A custom resource keeps its status if its CRD has no status subresource.
- field managers: Restored, so Helm and server-side apply keep working.
- cluster IPs, node ports: Allocated again, unless a user had chosen them. A restore keeps a Service's cluster IP if
  it is free, and its node ports if all are.
- a Pod's node and token volume, a Job's selector, service account tokens, a workload's revision number, a claim's
  binding annotations: Generated again.
- owners: Owner references get the owner's current uid, or are dropped if the owner is gone. An object with several
  owners gets all or none. Secrets, ConfigMaps, claims, namespaces and CRDs are restored even if a controller owns them,
  because it would not recreate their contents.
- removed API versions: Converted if there is a compatible successor, as for CronJob, Ingress and PodDisruptionBudget
  `v1beta1`.

Leases and Events are never restored. Nor is an ImageStream's status, which has the tags that were pushed to it.
"""

import json
import re
from collections.abc import Callable, Iterator
from typing import Any

type Object = dict[str, Any]

RESTORED_FROM = "holdfast/restored-from"
# Annotations on an object that is not done yet (completion.py).
TRIMMED, AWAITED_OWNERS = "holdfast/trimmed", "holdfast/awaited-owners"
# Lets a SealedSecret take over a Secret that it does not own yet.
ADOPTABLE = "sealedsecrets.bitnami.com/managed"
SEALED_SECRET = "SealedSecret.bitnami.com"  # noqa: S105 - a kind
SERVICE_ACCOUNT_TOKEN = "kubernetes.io/service-account-token"  # noqa: S105 - the type of a Secret
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_METADATA = ("name", "namespace", "labels", "annotations", "finalizers")
_GENERATED_ANNOTATIONS = (
    "batch.kubernetes.io/job-tracking",
    "openshift.io/internal-registry-pull-secret-ref",
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/selected-node",
    "volume.kubernetes.io/storage-provisioner",
)
# A workload's controller derives these. On its ReplicaSets and ControllerRevisions, they are the rollout's history.
_REVISION_ANNOTATIONS = ("deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation")
# Kubernetes adds these when it needs them.
_GENERATED_FINALIZERS = (
    "foregroundDeletion",
    "orphan",
    "batch.kubernetes.io/job-tracking",
    "customresourcecleanup.apiextensions.k8s.io",
    "kubernetes.io/pv-protection",
    "kubernetes.io/pvc-protection",
    "service.kubernetes.io/load-balancer-cleanup",
)
_JOB_UID_LABELS = ("controller-uid", "batch.kubernetes.io/controller-uid")
_TOKEN_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"  # noqa: S105 - a path
# The suffix of a ServiceAccount's generated Secrets. Kubernetes draws it from an alphabet without vowels.
_GENERATED_SUFFIX = r"-(token|dockercfg)-[bcdfghjklmnpqrstvwxz2456789]{5}"
_CONTROLLERS = re.compile(r"(kube|openshift)-controller-manager|openshift\.io/.*|hyperkube|k3s")


def dig(value: Any, *path: str) -> Any:
    """Return the value at `path` in nested objects, or None."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def clone(value: Any) -> Any:
    """Return a deep copy of a JSON value, several times faster than `copy.deepcopy`."""
    if isinstance(value, dict):
        return {name: clone(each) for name, each in value.items()}
    return [clone(each) for each in value] if isinstance(value, list) else value


def group_kind(api_version: str, kind: str) -> str:
    """Return a name such as `Service` or `Job.batch`. Custom resources may reuse the name of a built-in kind."""
    group = api_version.rpartition("/")[0]
    return f"{kind}.{group}" if group else kind


def manifest_of(stored: Object) -> Object:
    """Return a copy that can be created in a cluster.

    The copy has no owner references, because the garbage collector deletes an object if no owner has the referenced
    uid.
    """
    metadata = {name: stored["metadata"][name] for name in _METADATA if stored["metadata"].get(name)}
    head = {"apiVersion": stored["apiVersion"], "kind": stored["kind"], "metadata": metadata}
    manifest: Object = clone(head | {name: value for name, value in stored.items() if name not in (*head, "status")})
    metadata = manifest["metadata"]
    _remove(metadata.get("labels"), RESTORED_FROM)
    _remove(metadata.get("annotations"), TRIMMED, AWAITED_OWNERS, *_GENERATED_ANNOTATIONS)
    _filter(metadata, "finalizers", lambda each: each not in _GENERATED_FINALIZERS)
    _clean_kind(manifest, stored)
    manifest["metadata"] = {name: value for name, value in metadata.items() if value}
    return manifest


def _clean_kind(manifest: Object, stored: Object) -> None:
    metadata, spec = manifest["metadata"], manifest.get("spec", {})
    match group_kind(stored["apiVersion"], stored["kind"]):
        case "Service":
            _clean_service(spec, set(_user_set_fields(stored["metadata"])))
        case "Pod":
            _clean_pod(spec, stored["metadata"])
        case "DaemonSet.apps" | "Deployment.apps":
            _remove(metadata.get("annotations"), *_REVISION_ANNOTATIONS)
        case "Job.batch" if not spec.get("manualSelector"):
            _remove(spec, "selector")
            _remove(metadata.get("labels"), *_JOB_UID_LABELS)
            _remove(spec.get("template", {}).get("metadata", {}).get("labels"), *_JOB_UID_LABELS)
        case "ServiceAccount":
            for field in ("secrets", "imagePullSecrets"):
                _filter(
                    manifest, field, lambda each: not _is_generated_secret(each.get("name", ""), stored["metadata"])
                )
        case "Secret" if manifest.get("type") == SERVICE_ACCOUNT_TOKEN:
            _remove(metadata.get("annotations"), "kubernetes.io/service-account.uid")
            _remove(manifest.get("data"), "token", "ca.crt")
        case "PersistentVolume":
            _remove(spec.get("claimRef"), "uid", "resourceVersion")
        case "ClusterRole.rbac.authorization.k8s.io" if manifest.get("aggregationRule"):
            _remove(manifest, "rules")
        case "Namespace":
            _remove(metadata.get("labels"), "kubernetes.io/metadata.name")
        case "CustomResourceDefinition.apiextensions.k8s.io":
            _clean_definition(spec)


def _clean_service(spec: Object, user_set: set[str]) -> None:
    """Remove allocated addresses and ports, which may since have been assigned to another Service."""
    if spec.get("clusterIP") != "None" and not user_set & {"clusterIP", "clusterIPs"}:
        _remove(spec, "clusterIP", "clusterIPs")
    if "healthCheckNodePort" not in user_set:
        _remove(spec, "healthCheckNodePort")
    for port in spec.get("ports", ()):
        if _node_port(port) not in user_set:
            _remove(port, "nodePort")


def with_node_ports(manifest: Object, stored: Object) -> Object | None:
    """Return a Service's manifest with the node ports that it was assigned, or None if that adds nothing."""
    if group_kind(manifest["apiVersion"], manifest["kind"]) != "Service":
        return None
    assigned = {_node_port(port): port.get("nodePort") for port in dig(stored, "spec", "ports") or ()}
    result: Object = clone(manifest)
    for port in dig(result, "spec", "ports") or ():
        if number := assigned.get(_node_port(port)):
            port["nodePort"] = number
    return None if result == manifest else result


def without_restored_addresses(manifest: Object, stored: Object) -> Object:
    """An earlier restore has asked for a Service's address and ports, so its field managers no longer show a choice."""
    metadata = stored.get("metadata") or {}
    if group_kind(manifest["apiVersion"], manifest["kind"]) != "Service" or RESTORED_FROM not in (
        metadata.get("labels") or {}
    ):
        return manifest
    result: Object = clone(manifest)
    chosen = {*_user_set_fields({**metadata, "managedFields": ()}), "healthCheckNodePort"}
    _clean_service(result.get("spec") or {}, chosen)
    return result


def with_cluster_ips(manifest: Object, stored: Object) -> Object | None:
    """Return a Service's manifest with the cluster IPs that it was assigned, or None if that adds nothing."""
    if group_kind(manifest["apiVersion"], manifest["kind"]) != "Service":
        return None
    assigned = {name: value for name in ("clusterIP", "clusterIPs") if (value := dig(stored, "spec", name))}
    result = {**manifest, "spec": assigned | (manifest.get("spec") or {})}
    return result if assigned and result != manifest else None


def _user_set_fields(metadata: Object) -> Iterator[str]:
    """Yield the fields of a Service's spec that a client set, as opposed to the API server."""
    for entry in metadata.get("managedFields", ()):
        spec = entry.get("fieldsV1", {}).get("f:spec", {})
        yield from (name.removeprefix("f:") for name in spec)
        for key, fields in spec.get("f:ports", {}).items():
            if "f:nodePort" in fields:
                yield _node_port(json_object(key.removeprefix("k:")))
    applied = json_object(metadata.get("annotations", {}).get(LAST_APPLIED, "")).get("spec", {})
    yield from (name for name, value in applied.items() if value)
    yield from (_node_port(port) for port in applied.get("ports") or () if port.get("nodePort"))


def _node_port(port: Object) -> str:
    return f"nodePort of {port.get('port')}/{port.get('protocol', 'TCP')}"


def _is_generated_secret(name: str, account: Object) -> bool:
    """Return whether a controller added this Secret to a ServiceAccount, as opposed to a user."""
    if not re.fullmatch(re.escape(account["name"]) + _GENERATED_SUFFIX, name):
        return False
    return all(map(_CONTROLLERS.fullmatch, _managers_of(account, "f:secrets", _list_key(name))))


def _clean_pod(spec: Object, metadata: Object) -> None:
    """Remove the pod's placement, and the token volume that the API server adds to it."""
    containers = (*spec.get("containers", ()), *spec.get("initContainers", ()))
    mounts = [mount for each in containers for mount in each.get("volumeMounts", ())]
    injected = {
        each["name"]
        for each in spec.get("volumes", ())
        if (each.keys() & {"projected", "secret"} and spec.get("automountServiceAccountToken") is not False)
        and {mount["mountPath"] for mount in mounts if mount["name"] == each["name"]} == {_TOKEN_PATH}
        and not _managers_of(metadata, "f:spec", "f:volumes", _list_key(each["name"]))
    }
    _remove(spec, "nodeName", "priority", "ephemeralContainers")
    _filter(spec, "volumes", lambda each: each["name"] not in injected)
    for container in containers:
        _filter(container, "volumeMounts", lambda each: each["name"] not in injected)


def _managers_of(metadata: Object, *path: str) -> list[str]:
    entries = metadata.get("managedFields") or ()
    return [each.get("manager", "") for each in entries if dig(each, "fieldsV1", *path) is not None]


def _list_key(name: str) -> str:
    return "k:" + json.dumps({"name": name}, separators=(",", ":"))


def _clean_definition(spec: Object) -> None:
    """Move `preserveUnknownFields` into the schemas, where apiextensions.k8s.io/v1 requires it."""
    if spec.pop("preserveUnknownFields", False):
        for version in spec.get("versions", ()):
            schema = version.setdefault("schema", {}).setdefault("openAPIV3Schema", {})
            schema |= {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def json_object(text: str) -> Object:
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}


def _remove(mapping: Object | None, *names: str) -> None:
    if mapping:
        for name in names:
            mapping.pop(name, None)


def _filter(parent: Object, name: str, keep: Callable[[Any], bool]) -> None:
    if kept := [each for each in parent.pop(name, None) or () if keep(each)]:
        parent[name] = kept
