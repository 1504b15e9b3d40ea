"""Write snapshots of a large cluster: renamed copies of a real Node, and of a real Deployment with all its records."""

import json
from collections.abc import Iterator
from functools import cache
from itertools import chain
from pathlib import Path
from uuid import UUID

from builders.stored_objects import SNAPSHOT, live_objects
from holdfast.backup.inspect import open_file
from holdfast.formats.kubernetes.editing import Edits, edit_value
from holdfast.formats.snapshot.events import put_event
from holdfast.formats.snapshot.writer import write_snapshot

PODS_PER_NODE, _REPLICAS, _NAMESPACES = 30, 10, 200
_SLICE_MANAGER = {"endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}
type Entry = tuple[bytes, bytes]


def write_cluster(path: Path, nodes: int, *, replaced: int = 0, reports: int = 0) -> None:
    """The first `replaced` Nodes have successors, on which their Deployments have been rolled out.

    `reports` are further objects, of a policy engine's kind, which one custom resource owns. With any `replaced`,
    one in a hundred has changed.
    """
    revision = 10**6 + reports + replaced
    entries = enumerate(chain(_entries(nodes, replaced), _reports(reports, replaced)))
    records = (put_event(key, value, revision - number).record for number, (key, value) in entries)
    with open_file(SNAPSHOT) as base, path.open("w+b") as file:
        write_snapshot(file, records, revision=revision, base=base.source)


def _entries(nodes: int, replaced: int) -> Iterator[Entry]:
    for name in ("kube-system", *(f"team-{number}" for number in range(_NAMESPACES))):
        yield _copy("namespaces", name, {"metadata.deletionTimestamp": None})
        yield _copy("serviceaccounts", f"{name}/default", {})
    for number in range(nodes):
        version = 2 if number < replaced else 1
        node = f"node-{number}-{version}"
        yield _copy("minions", node, {"metadata.labels": {"kubernetes.io/hostname": node}})
        for each in range(PODS_PER_NODE // _REPLICAS):
            yield from _application(number * PODS_PER_NODE + each, version, node)


def _application(number: int, version: int, node: str) -> Iterator[Entry]:
    namespace, name = f"team-{number // PODS_PER_NODE % _NAMESPACES}", f"app-{number}"
    path, labels = f"{namespace}/{name}", {"app": name}
    spec = {"spec.replicas": _REPLICAS, "spec.template.metadata.annotations": {"version": str(version)}}
    yield _copy("deployments", path, spec)
    yield _copy("replicasets", f"{path}-{version}", spec | _owned_by("Deployment", name))
    yield _copy("services/specs", path, {"spec.selector": labels})
    targets = {}
    for each in range(_REPLICAS):
        pod, address = f"{name}-{version}-{each}", f"2001:db8::{number:x}:{version}:{each}"
        targets[address] = {"kind": "Pod", "namespace": namespace, "name": pod, "uid": pod}
        edits = {"metadata.labels": labels, "spec.nodeName": node, "status.podIP": address, "status.phase": "Running"}
        ready = {"status.conditions": [{"type": "Ready", "status": "True"}]}
        yield _copy("pods", f"{namespace}/{pod}", edits | ready | _owned_by("ReplicaSet", f"{name}-{version}"))
    endpoints = [{"addresses": [address], "targetRef": target} for address, target in targets.items()]
    marks = {"kubernetes.io/service-name": name} | _SLICE_MANAGER
    yield _copy("endpointslices", path, {"metadata.labels": marks, "endpoints": endpoints})
    addresses = [{"ip": address, "targetRef": target} for address, target in targets.items()]
    yield _copy("services/endpoints", path, {"subsets": [{"addresses": addresses}]})


def _reports(count: int, replaced: int) -> Iterator[Entry]:
    policy = {"apiVersion": "kyverno.io/v1", "kind": "ClusterPolicy", "metadata": {"name": "all", "uid": "all"}}
    if count:
        yield b"/registry/kyverno.io/clusterpolicies/all", json.dumps(policy).encode()
    for number in range(count):
        yield _report(number, "fail" if replaced and number % 100 == 0 else "pass")


def _report(number: int, result: str) -> Entry:
    namespace, name = f"team-{number % _NAMESPACES}", str(UUID(int=number * 2654435761))
    results = [{"policy": f"policy-{each}", "result": result, "message": "validation rule passed"} for each in range(6)]
    report = {"apiVersion": "reports.kyverno.io/v1", "kind": "EphemeralReport", "spec": {"results": results}}
    owners = [{"apiVersion": "kyverno.io/v1", "kind": "ClusterPolicy", "name": "all", "uid": "all"}]
    value = json.dumps(
        report | {"metadata": {"name": name, "namespace": namespace, "uid": name, "ownerReferences": owners}}
    )
    return f"/registry/reports.kyverno.io/ephemeralreports/{namespace}/{name}".encode(), value.encode()


def _owned_by(kind: str, name: str) -> dict[str, object]:
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}
    return {"metadata.ownerReferences": [owner]}


def _copy(folder: str, path: str, edits: Edits) -> Entry:
    namespace, _, name = path.rpartition("/")
    identity = {"metadata.name": name, "metadata.namespace": namespace, "metadata.uid": name}
    return f"/registry/{folder}/{path}".encode(), edit_value(_sample(folder), {**identity, **edits})


@cache
def _sample(folder: str) -> bytes:
    """Return the largest real value of a kind."""
    return max((each.value for each in live_objects() if each.key.startswith(f"/registry/{folder}/".encode())), key=len)
