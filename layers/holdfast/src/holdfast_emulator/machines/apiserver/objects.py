"""Create, update, serialize and deserialize objects."""

import json
import random
import string
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from holdfast_emulator.machines.apiserver.errors import RefusedError, bad_request, invalid
from holdfast_emulator.machines.apiserver.kinds import Kind
from holdfast_emulator.machines.apiserver.protobuf import MAGIC, config_map_data
from holdfast_emulator.machines.apiserver.store import KeyValue

# Only the server sets these fields.
_SERVER_FIELDS = (
    "uid",
    "creationTimestamp",
    "generation",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "namespace",
)
_DECISIONS = ("Approved", "Denied")
# These kinds keep the status that they are created with; all others start without one.
_KEEPS_STATUS = ("Node", "Namespace")


@dataclass(frozen=True)
class User:
    name: str
    groups: tuple[str, ...] = ()


def new(kind: Kind, namespace: str, submitted: dict[str, Any], user: User) -> dict[str, Any]:
    _check_kind(kind, submitted)
    metadata = {**submitted.get("metadata", {}), "uid": str(uuid.uuid4()), "creationTimestamp": now()}
    if not metadata.get("name") and metadata.get("generateName"):
        letters = random.choices(string.ascii_lowercase + string.digits, k=5)  # noqa: S311 - not a secret
        metadata["name"] = metadata["generateName"] + "".join(letters)
    if not metadata.get("name"):
        raise invalid(kind, "", "metadata.name: Required value: name or generateName is required")
    if metadata.get("resourceVersion"):
        raise bad_request("resourceVersion should not be set on objects to be created")
    if kind.namespaced and metadata.setdefault("namespace", namespace) != namespace:
        raise bad_request("the namespace of the provided object does not match the namespace sent on the request")
    if kind.custom:
        metadata["generation"] = 1
    value = {**submitted, "apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata}
    if "status" in kind.subresources and kind.name not in _KEEPS_STATUS:
        value.pop("status", None)
    match kind.name:
        case "Pod":
            value["status"] = {"phase": "Pending"}
        case "CertificateSigningRequest":
            value |= {"spec": _csr_spec(kind, value, user), "status": {}}
    return value


def _check_kind(kind: Kind, submitted: dict[str, Any]) -> None:
    if kind.custom and not submitted.get("kind"):
        raise bad_request(f"Object 'Kind' is missing in '{json.dumps(submitted)}'")
    for field, expected, label in (("apiVersion", kind.api_version, "API version"), ("kind", kind.name, "kind")):
        if (value := submitted.get(field, expected)) != expected:
            raise bad_request(f"the {label} in the data ({value}) does not match the expected {label} ({expected})")


def _csr_spec(kind: Kind, value: dict[str, Any], user: User) -> dict[str, Any]:
    """Return the CSR's spec, with the requester taken from authentication rather than from the client."""
    spec = value.get("spec", {})
    name = value["metadata"]["name"]
    for field in ("request", "signerName", "usages"):
        if not spec.get(field):
            raise invalid(kind, name, f"spec.{field}: Required value")
    return {**spec, "username": user.name, "groups": list(user.groups)}


def apply_update(kind: Kind, before: dict[str, Any], submitted: dict[str, Any], subresource: str) -> dict[str, Any]:
    """Apply a PUT of `submitted` to `before`, changing only what the subresource allows."""
    name = before["metadata"]["name"]
    for field, expected in (("name", name), ("namespace", before["metadata"].get("namespace"))):
        if submitted.get("metadata", {}).get(field, expected) != expected:
            raise bad_request(f"the {field} of the object does not match the {field} on the URL")
    match subresource:
        case "status" if kind.name == "CertificateSigningRequest":
            return {**before, "status": _csr_status(kind, before, submitted)}
        case "status":
            return {**before, "status": submitted.get("status", {})}
        case "approval":
            return _apply_approval(kind, before, submitted)
    metadata = {each: value for each, value in submitted.get("metadata", {}).items() if each not in _SERVER_FIELDS}
    metadata |= {each: before["metadata"][each] for each in (*_SERVER_FIELDS, "name") if each in before["metadata"]}
    metadata["resourceVersion"] = before["metadata"]["resourceVersion"]
    after = {**submitted, "apiVersion": before["apiVersion"], "kind": before["kind"], "metadata": metadata}
    if "status" in kind.subresources:
        after |= {"status": before["status"]} if "status" in before else {}
        if "status" not in before:
            after.pop("status", None)
    if kind.name == "CertificateSigningRequest":
        after["spec"] = before["spec"]
    if kind.custom and _body(after) != _body(before):
        metadata["generation"] = before["metadata"].get("generation", 1) + 1
    return after


def _body(value: dict[str, Any]) -> dict[str, Any]:
    return {name: each for name, each in value.items() if name not in ("metadata", "status")}


def _csr_status(kind: Kind, before: dict[str, Any], submitted: dict[str, Any]) -> dict[str, Any]:
    """Return a CSR's new status. The status subresource cannot approve or deny."""
    previous, requested = _decisions(before), _decisions(submitted)
    for action, types in (("add", requested - previous), ("remove", previous - requested)):
        if types:
            raise _forbidden(kind, before, action, types)
    return dict(submitted.get("status", {}))


def _decisions(request: dict[str, Any]) -> set[str]:
    return {each["type"] for each in request.get("status", {}).get("conditions") or [] if each["type"] in _DECISIONS}


def _forbidden(kind: Kind, request: dict[str, Any], action: str, types: set[str]) -> RefusedError:
    why = f"updates may not {action} a condition of type {json.dumps(min(types))}"
    return invalid(kind, request["metadata"]["name"], f"status.conditions: Forbidden: {why}")


def _apply_approval(kind: Kind, before: dict[str, Any], submitted: dict[str, Any]) -> dict[str, Any]:
    """Apply an approval. Decisions cannot be removed, and a request cannot be both approved and denied."""
    conditions = submitted.get("status", {}).get("conditions") or []
    previous, requested = _decisions(before), _decisions(submitted)
    if previous - requested:
        raise _forbidden(kind, before, "remove", previous - requested)
    if len(requested) > 1:
        why = "Invalid value: Approved and Denied conditions are mutually exclusive"
        raise invalid(kind, before["metadata"]["name"], f"status.conditions: {why}")
    filled = [{"lastUpdateTime": now(), "lastTransitionTime": now(), **each} for each in conditions]
    return {**before, "status": {**before.get("status", {}), **({"conditions": filled} if filled else {})}}


def merge_patch(value: Any, patch: Any) -> Any:
    """Apply a JSON merge patch: null removes a field, maps are merged, and any other value replaces the old one."""
    if not isinstance(patch, dict):
        return patch
    result = dict(value) if isinstance(value, dict) else {}
    for name, change in patch.items():
        if change is None:
            result.pop(name, None)
        else:
            result[name] = merge_patch(result.get(name), change)
    return result


def encode(value: dict[str, Any]) -> bytes:
    metadata = {name: each for name, each in value["metadata"].items() if name != "resourceVersion"}
    return json.dumps({**value, "metadata": metadata}, separators=(",", ":")).encode()


def decode(kind: Kind, stored: KeyValue) -> dict[str, Any]:
    """Decode a stored object. For protobuf from a real API server, recover only the name and a ConfigMap's data."""
    if stored.value.startswith(b"{"):
        value = dict(json.loads(stored.value))
    else:
        *_, namespace, name = stored.key.split("/")
        value = {"metadata": {"name": name, **({"namespace": namespace} if kind.namespaced else {})}}
        value |= {"apiVersion": kind.api_version, "kind": kind.name}
        if kind.name == "ConfigMap" and stored.value.startswith(MAGIC):
            value["data"] = config_map_data(stored.value)
    value["metadata"] = {**value["metadata"], "resourceVersion": str(stored.revision)}
    return value


def with_readiness(node: dict[str, Any], lease: dict[str, Any] | None, grace_s: float) -> dict[str, Any]:
    """Derive the Ready condition from the lease, like a node controller. With no lease, keep the stored one."""
    status = node.get("status", {})
    others = [each for each in status.get("conditions", []) if each["type"] != "Ready"]
    if lease is None and len(others) < len(status.get("conditions", [])):
        return node
    renewed = lease["spec"].get("renewTime", "") if lease and "spec" in lease else ""
    age = (datetime.now(UTC) - datetime.fromisoformat(renewed)).total_seconds() if renewed else None
    ready = age is not None and age <= grace_s
    condition = {"type": "Ready", "status": "True" if ready else "Unknown", "lastHeartbeatTime": renewed or None}
    condition |= {"reason": "KubeletReady" if ready else "NodeStatusUnknown"}
    condition["lastTransitionTime"] = (node["metadata"].get("creationTimestamp") if ready else renewed) or None
    spec = node.get("spec", {})
    taints = [each for each in spec.get("taints", []) if each["key"] != "node.kubernetes.io/unreachable"]
    if not ready:
        taints += [{"key": "node.kubernetes.io/unreachable", "effect": each} for each in ("NoSchedule", "NoExecute")]
    spec = {**{name: each for name, each in spec.items() if name != "taints"}, **({"taints": taints} if taints else {})}
    return {**node, "spec": spec, "status": {**status, "conditions": [*others, condition]}}


def now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
