"""A cluster's initial API objects, written directly to etcd and backdated.

Like most real clusters, it is untidy: it has a dead worker, a degraded operator and a proxy.
"""

import base64
import json
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

from doubles.openshift.pods import COMPONENTS, Host
from doubles.openshift.vendor import major_minor
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_by_name
from holdfast_emulator.pki import KeyPair

PREFIX = "/kubernetes.io"
# The initial revision of every component. A fresh installation has already been through a few.
FIRST_REVISION = 3
OPERATORS = (*COMPONENTS, "openshift-apiserver", "authentication", "machine-api", "machine-config", "network")
OPERATOR_RESOURCES = {
    "etcd": "etcds.operator.openshift.io",
    "kube-apiserver": "kubeapiservers.operator.openshift.io",
    "kube-controller-manager": "kubecontrollermanagers.operator.openshift.io",
    "kube-scheduler": "kubeschedulers.operator.openshift.io",
}
DEAD_WORKER, DEGRADED_OPERATOR = "worker-lost", "insights"
PROXY = {"httpsProxy": "http://127.0.0.1:1", "noProxy": "localhost,127.0.0.0/8"}
MACHINE_NAMESPACE = "openshift-machine-api"
HOOK = {"name": "EtcdQuorumOperator", "owner": "clusteroperator/etcd"}
FINALIZER = "machine.machine.openshift.io"
_NAMESPACES = (
    "default",
    "kube-system",
    "kube-node-lease",
    "openshift-config",
    "openshift-etcd-operator",
    MACHINE_NAMESPACE,
)

type Object = dict[str, Any]


def require_kind(name: str) -> Kind:
    """Return the kind for a name that oc accepts. Raises KeyError if there is none."""
    kind = kind_by_name(name)
    if kind is None:
        raise KeyError(name)
    return kind


def seed_entries(
    version: str,
    hosts: tuple[Host, ...],
    secrets: dict[str, KeyPair],
    *,
    platform: str,
    age: timedelta,
    encrypted: bool,
) -> Iterator[tuple[bytes, bytes]]:
    """Yield the etcd keys and values. `age` is how long ago the cluster was installed."""
    created = (datetime.now(UTC) - age).strftime("%Y-%m-%dT%H:%M:%SZ")
    for resource, namespace, value in _objects(version, hosts, platform, created, encrypted):
        yield _etcd_entry(require_kind(resource), namespace, value, created)
    for name, pair in secrets.items():
        yield _etcd_entry(require_kind("secret"), "openshift-etcd", secret(name, pair), created)


def _etcd_entry(kind: Kind, namespace: str, value: Object, created: str) -> tuple[bytes, bytes]:
    defaults = {"uid": str(uuid.uuid4()), "creationTimestamp": created}
    metadata = {**defaults, **value["metadata"]} | ({"namespace": namespace} if namespace else {})
    if kind.custom:
        metadata.setdefault("generation", 1)
    complete = {"apiVersion": kind.api_version, "kind": kind.name, **value, "metadata": metadata}
    key = kind.key(PREFIX, namespace, metadata["name"])
    return key.encode(), json.dumps(complete, separators=(",", ":")).encode()


def secret(name: str, pair: KeyPair) -> Object:
    data = {"tls.crt": pair.certificate, "tls.key": pair.key}
    encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
    return {"metadata": {"name": name}, "type": "SecretTypeTLS", "data": encoded}


def condition(kind: str, status: str, reason: str = "", message: str = "", since: str = "") -> Object:
    fields = {"type": kind, "status": status, "reason": reason or "AsExpected", "message": message}
    return {**fields, "lastTransitionTime": since or datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")}


def _objects(
    version: str, hosts: tuple[Host, ...], platform: str, created: str, encrypted: bool
) -> Iterator[tuple[str, str, Object]]:
    for name in (*_NAMESPACES, *(f"openshift-{component}" for component in COMPONENTS)):
        yield "namespace", "", {"metadata": {"name": name}, "status": {"phase": "Active"}}
    topology = {3: "HighlyAvailable", 1: "SingleReplica", 2: "DualReplica"}[len(hosts)]
    infrastructure = {"controlPlaneTopology": topology, "platform": platform, "infrastructureName": "test-x7k2p"}
    infrastructure["platformStatus"] = {"type": platform}  # type: ignore[assignment]
    yield "infrastructures", "", {"metadata": {"name": "cluster"}, "spec": {}, "status": infrastructure}
    yield "proxies", "", {"metadata": {"name": "cluster"}, "spec": {}, "status": PROXY}
    yield "clusterversion", "", _cluster_version(version, created)
    dead = {"conditions": [condition("Ready", "Unknown", "NodeStatusUnknown", since=created)]}
    yield "node", "", {"metadata": {"name": DEAD_WORKER}, "spec": {}, "status": dead}
    for name in (*OPERATORS, DEGRADED_OPERATOR):
        degraded = str(name == DEGRADED_OPERATOR)
        conditions = [("Available", "True"), ("Progressing", "False"), ("Degraded", degraded), ("Upgradeable", "True")]
        status = {
            "conditions": [condition(kind, value, since=created) for kind, value in conditions],
            "versions": [{"name": "operator", "version": version}],
        }
        yield "clusteroperator", "", {"metadata": {"name": name}, "spec": {}, "status": status}
    yield from _static_pods(hosts, created, encrypted=encrypted)
    for resource in ("openshiftapiservers", "authentications.operator.openshift.io"):
        status = {"conditions": [_encryption(created, encrypted)]}
        yield resource, "", {"metadata": {"name": "cluster"}, "spec": {"managementState": "Managed"}, "status": status}
    for host in hosts:
        yield "node", "", node(host)
        if platform != "None":
            yield "machine", MACHINE_NAMESPACE, machine(version, f"test-x7k2p-{host.name}", host)


def _static_pods(hosts: tuple[Host, ...], created: str, *, encrypted: bool) -> Iterator[tuple[str, str, Object]]:
    for component in COMPONENTS:
        revision_message = f"{len(hosts)} nodes are at revision {FIRST_REVISION}"
        conditions = [
            condition("NodeInstallerProgressing", "False", "AllNodesAtLatestRevision", revision_message, created)
        ]
        if component == "etcd":
            message = f"{len(hosts)} members are available"
            conditions.append(condition("EtcdMembersAvailable", "True", "EtcdQuorate", message, created))
        if component == "kube-apiserver":
            conditions.append(_encryption(created, encrypted))
        statuses = [{"nodeName": host.name, "currentRevision": FIRST_REVISION} for host in hosts]
        status = {"latestAvailableRevision": FIRST_REVISION, "nodeStatuses": statuses, "conditions": conditions}
        spec = {"managementState": "Managed", "forceRedeploymentReason": "", "unsupportedConfigOverrides": None}
        yield OPERATOR_RESOURCES[component], "", {"metadata": {"name": "cluster"}, "spec": spec, "status": status}


def _encryption(created: str, encrypted: bool) -> Object:
    if encrypted:
        return condition("Encrypted", "True", "EncryptionCompleted", "All resources encrypted: secrets", created)
    return condition("Encrypted", "False", "DecryptionCompleted", "Encryption mode set to identity", created)


def _cluster_version(version: str, created: str) -> Object:
    update = {"state": "Completed", "version": version, "startedTime": created, "completionTime": created}
    conditions = [("Available", "True"), ("Progressing", "False"), ("Failing", "False")]
    status = {
        "desired": {"version": version, "image": "quay.io/openshift-release-dev/ocp-release@sha256:0"},
        "history": [update],
        "conditions": [condition(kind, value, since=created) for kind, value in conditions],
    }
    return {"metadata": {"name": "version"}, "spec": {"clusterID": str(uuid.uuid4())}, "status": status}


def node(host: Host) -> Object:
    roles = {f"node-role.kubernetes.io/{role}": "" for role in ("master", "control-plane")}
    addresses = [{"type": "InternalIP", "address": host.address}, {"type": "Hostname", "address": host.name}]
    status = {"addresses": addresses, "nodeInfo": {"kubeletVersion": "v1.31.0"}}
    labels = {**roles, "kubernetes.io/hostname": host.name}
    return {"metadata": {"name": host.name, "labels": labels}, "spec": {}, "status": status}


def machine(version: str, name: str, host: Host | None) -> Object:
    """Return the Machine of a running host, or a newly created Machine if `host` is None."""
    role = {f"machine.openshift.io/cluster-api-machine-{kind}": "master" for kind in ("role", "type")}
    labels = {**role, "machine.openshift.io/cluster-api-cluster": "test-x7k2p"}
    metadata: Object = {"name": name, "labels": labels, "finalizers": [FINALIZER]}
    spec: Object = {"providerSpec": {"value": {"kind": "AWSMachineProviderConfig", "instanceType": "m6i.xlarge"}}}
    if major_minor(version) >= (4, 11):
        spec["lifecycleHooks"] = {"preDrain": [HOOK]}
    if host is None:
        return {"metadata": metadata, "spec": spec}
    metadata["annotations"] = {"machine.openshift.io/instance-state": "running"}
    spec["providerID"] = f"aws:///eu-west-1a/i-{uuid.uuid4().hex[:17]}"
    return {"metadata": metadata, "spec": spec, "status": running_status(host)}


def running_status(host: Host) -> Object:
    return {
        "phase": "Running",
        "nodeRef": {"kind": "Node", "name": host.name},
        "providerStatus": {"instanceState": "running"},
        "addresses": [{"type": "InternalIP", "address": host.address}],
    }
