"""Fill a cluster with applications through its API, and compare a restored cluster with it.

There are no pods or ReplicaSets. Holdfast leaves those to their controllers, so it would have less to do than a peer.
"""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from bench.problem import BenchError
from builders.control_plane import ControlPlane, Object
from holdfast.adapters.transports.cluster_api import Resource

type Contents = dict[tuple[str, str, str], dict[str, object]]

_RBAC = "rbac.authorization.k8s.io"
_RESOURCES = {
    each.kind: each
    for each in (
        Resource("v1", "Namespace", "namespaces", False),
        Resource("apps/v1", "Deployment", "deployments", True),
        Resource("v1", "Service", "services", True),
        Resource("v1", "ServiceAccount", "serviceaccounts", True),
        Resource("v1", "ConfigMap", "configmaps", True),
        Resource("v1", "Secret", "secrets", True),
        Resource(f"{_RBAC}/v1", "Role", "roles", True),
        Resource(f"{_RBAC}/v1", "RoleBinding", "rolebindings", True),
        Resource("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", True),
    )
}
_OBJECTS_PER_APPLICATION, _APPLICATIONS_PER_NAMESPACE = 10, 10
_LABEL, _MANAGER = "app.kubernetes.io/part-of", "installer"
# The labels with which the tools mark what they have restored.
_MARKS = ("holdfast/", "velero.io/")


def install_applications(plane: ControlPlane, objects: int) -> None:
    """Create this many objects, and a namespace for every hundred of them."""
    numbers = range(objects // _OBJECTS_PER_APPLICATION)
    for number in numbers[::_APPLICATIONS_PER_NAMESPACE]:
        _create(plane, "Namespace", "", _namespace(number))
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(partial(_install, plane), numbers))


def read_contents(plane: ControlPlane) -> Contents:
    """Return what a restore must preserve of each installed object."""
    return {
        (kind, each["metadata"].get("namespace", ""), each["metadata"]["name"]): _preserved(each)
        for kind, resource in _RESOURCES.items()
        for each in plane.get(f"{resource.path()}?labelSelector={_LABEL}")["items"]
    }


def count_differences(source: Contents, restored: Contents) -> dict[str, int]:
    """Return how many objects differ at all, and how many in each respect."""
    differing = [respects for key in source if (respects := list(_differences(source[key], restored.get(key))))]
    return {"objects": len(differing), **Counter(each for respects in differing for each in respects)}


def _differences(original: dict[str, object], copy: dict[str, object] | None) -> Iterator[str]:
    if copy is None:
        yield "missing"
    else:
        yield from (respect for respect, value in original.items() if copy[respect] != value)


def _preserved(live: Object) -> dict[str, object]:
    """Leave out what each cluster assigns itself: uids, versions, times, status and the addresses of Services."""
    metadata = live["metadata"]
    contents = {name: value for name, value in live.items() if name not in ("metadata", "status", "spec")}
    spec = {name: value for name, value in live.get("spec", {}).items() if not name.startswith("clusterIP")}
    labels, annotations = (
        {name: value for name, value in metadata.get(field, {}).items() if not name.startswith(_MARKS)}
        for field in ("labels", "annotations")
    )
    entries = metadata.get("managedFields", ())
    return {
        "contents": (contents, spec, labels, annotations),
        "owners": [(each["kind"], each["name"]) for each in metadata.get("ownerReferences", ())],
        # A tool may add a manager for its own labels, or write them in the installer's name.
        "field_managers": [_owned_fields(each["fieldsV1"]) for each in entries if each["manager"] == _MANAGER],
    }


def _owned_fields(fields: Object) -> str:
    """Return a manager's fields without uids and without the tools' labels."""
    metadata = fields.get("f:metadata", {})
    labels: dict[str, object] = {
        name: {} for name in metadata.get("f:labels", ()) if not name.removeprefix("f:").startswith(_MARKS)
    }
    text = json.dumps(fields | {"f:metadata": metadata | {"f:labels": labels}}, sort_keys=True)
    return re.sub(r"[0-9a-f-]{36}", "", text)


def _namespace(number: int) -> str:
    return f"team-{number // _APPLICATIONS_PER_NAMESPACE}"


def _install(plane: ControlPlane, number: int) -> None:
    name, create = f"app-{number}", partial(_create, plane, namespace=_namespace(number))
    pods = {"matchLabels": {"app": name}}
    container = {
        "name": "app",
        "image": f"registry.example/{name}@sha256:{_text(name, 1)}",
        "ports": [{"name": "http", "containerPort": 8080}],
        "envFrom": [{"configMapRef": {"name": name}}, {"secretRef": {"name": name}}],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "256Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": "http"}},
    }
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"serviceAccountName": name, "containers": [container]}}
    deployment = create("Deployment", name=name, spec={"replicas": 2, "selector": pods, "template": pod})
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name, "uid": deployment["metadata"]["uid"]}
    create("Service", name=name, spec={"selector": {"app": name}, "ports": [{"port": 80, "targetPort": "http"}]})
    create("ServiceAccount", name=name)
    create("ConfigMap", name=name, data={f"SETTING_{each}": _text(f"{name}/{each}", 1) for each in range(8)})
    create("ConfigMap", name=f"{name}-files", owners=(owner,), data={"app.conf": _text(f"{name}/files", 64)})
    create("Secret", name=name, stringData={"PASSWORD": _text(f"{name}/password", 1)})
    create("Secret", name=f"{name}-keys", stringData={"key.pem": _text(f"{name}/key", 48)})
    create("Role", name=name, rules=[{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "watch"]}])
    role, account = {"apiGroup": _RBAC, "kind": "Role", "name": name}, {"kind": "ServiceAccount", "name": name}
    create("RoleBinding", name=name, roleRef=role, subjects=[account | {"namespace": _namespace(number)}])
    create("NetworkPolicy", name=name, spec={"podSelector": pods, "ingress": [{"ports": [{"port": 8080}]}]})


def _create(
    plane: ControlPlane, kind: str, namespace: str, name: str, owners: tuple[Object, ...] = (), **fields: object
) -> Object:
    metadata = {"name": name, "labels": {_LABEL: "bench"}, "ownerReferences": owners}
    path = f"{_RESOURCES[kind].path(namespace)}?fieldManager={_MANAGER}"
    response = plane.api.request("POST", path, {"metadata": metadata, **fields})
    if not response.ok:
        raise BenchError(f"the API server rejected {kind}/{name}: {response.body}")
    return response.body


def _text(seed: str, hashes: int) -> str:
    return hashlib.shake_128(seed.encode()).hexdigest(32 * hashes)
