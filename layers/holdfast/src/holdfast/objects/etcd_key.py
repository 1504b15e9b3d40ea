"""Parse an etcd key into resource, namespace and name.

    /registry/pods/harbour/lamp-0                         pods  harbour  lamp-0
    /registry/services/specs/harbour/gate                 services  harbour  gate
    /registry/quay.example.com/moorings/harbour/east-1    moorings.quay.example.com  harbour  east-1
    /registry/minions/n1                                  nodes  n1

OpenShift uses /kubernetes.io and /openshift.io. Even an object's kind is stored in its value, so if the value is
encrypted, the key is all that is known about the object.
"""

from typing import NamedTuple

_PREFIXES = ("registry", "kubernetes.io", "openshift.io")
_VOLATILE = tuple(
    f"/{prefix}/{name}/".encode() for prefix in _PREFIXES for name in ("events", "leases", "masterleases")
)
# Keys whose path differs from the resource name. In all other keys, the first segment is the resource.
_RESOURCES = {
    "minions": "nodes",
    "controllers": "replicationcontrollers",
    "ingress": "ingresses",
    "services/specs": "services",
    "services/endpoints": "endpoints",
}


class ParsedKey(NamedTuple):
    """A parsed key. `resource` ends with `.GROUP` if the key includes an API group."""

    resource: str
    namespace: str
    name: str


def is_volatile(key: bytes) -> bool:
    """Return whether the key belongs to an Event or a Lease, which change all the time."""
    return key.startswith(_VOLATILE)


def parse_etcd_key(key: bytes) -> ParsedKey | None:
    """Parse a key, or return None if it is not a Kubernetes key."""
    parts = key.decode(errors="backslashreplace").split("/")
    if len(parts) < 4 or parts[0] or parts[1] not in _PREFIXES:
        return None
    resource, rest = parts[2], parts[3:]
    if len(rest) > 1 and (resource in ("services", "ranges") or "." in resource):
        resource = f"{rest[0]}.{resource}" if "." in resource else f"{resource}/{rest[0]}"
        rest = rest[1:]
    if len(rest) > 2:
        return None
    return ParsedKey(_RESOURCES.get(resource, resource), rest[0] if len(rest) == 2 else "", rest[-1])
