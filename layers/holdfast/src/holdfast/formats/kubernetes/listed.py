"""How objects that were listed through the Kubernetes API are stored in a snapshot.

An object is stored as JSON, under the key that kube-apiserver uses for it. Each resource that could not be listed
leaves a marker, so that the snapshot and its indexes can tell a gap from a deletion without the manifest.
"""

from collections.abc import Collection

from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.formats.kubernetes.kinds import KUBERNETES_GROUPS

# Markers are a snapshot's newest records. They sort before the objects in an index, and never parse as one.
GAP_PREFIX = b"!unlisted:"
KEY_NAME = "holdfast-listed"
ENCRYPTED_PREFIX = f"k8s:enc:aesgcm:v1:{KEY_NAME}:".encode()
NONCE_BYTES = 12

# (Source: kubernetes `pkg/kubeapiserver/default_storage_factory_builder.go`, SpecialDefaultResourcePrefixes.)
_LEGACY_PATHS = {
    "endpoints": "services/endpoints",
    "ingresses": "ingress",
    "nodes": "minions",
    "podsecuritypolicies": "podsecuritypolicy",
    "replicationcontrollers": "controllers",
    "services": "services/specs",
}
# The groups that kube-apiserver leaves out of its keys. Its two embedded servers keep theirs.
UNNAMED_GROUPS = (KUBERNETES_GROUPS | {"events.k8s.io", "extensions", "internal.apiserver.k8s.io"}) - {
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
}


def storage_folder(group: str, plural: str) -> str:
    """Return the part of an etcd key that precedes the namespace and name."""
    path = _LEGACY_PATHS.get(plural, plural) if group in UNNAMED_GROUPS else f"{group}/{plural}"
    return f"/registry/{path}/"


def resource_name(group: str, plural: str) -> str:
    """Return the name of a resource as in `ParsedKey`. It is the same for a kind that two groups serve."""
    return plural if group in UNNAMED_GROUPS else f"{plural}.{group}"


def stable_part(value: bytes) -> bytes:
    """Return the part of a value that is the same in every backup, as long as the object does not change.

    Each backup has its own key, so the ciphertext always differs. The nonce is derived from the object's version.
    """
    return value[: len(ENCRYPTED_PREFIX) + NONCE_BYTES] if value.startswith(ENCRYPTED_PREFIX) else value


def gap_of(key: bytes) -> str | None:
    """Return the resource that a marker names, or None for any other key."""
    return key[len(GAP_PREFIX) :].decode(errors="replace") if key.startswith(GAP_PREFIX) else None


def covering_gaps(resource: str) -> tuple[str, str]:
    """Return the names of the gaps that would include a resource."""
    return resource, f"*.{resource.partition('.')[2]}"


def is_in_gaps(path: str, gaps: Collection[str]) -> bool:
    """Return whether the gaps include the resource that is stored under `path`, such as services/specs."""
    key = parse_etcd_key(f"/registry/{path}/name".encode())
    return key is not None and any(each in gaps for each in covering_gaps(key.resource))
