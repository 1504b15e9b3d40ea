"""The UID of the namespace kube-system identifies a cluster: a restore keeps it, and an empty etcd gets a new one.

Kubernetes refuses to delete that namespace.
"""

import re
from contextlib import suppress
from datetime import UTC, datetime

KEY_SUFFIX = b"/namespaces/kube-system"
# This ConfigMap publishes the cluster's certificate authority. It exists since Kubernetes 1.20, and may be encrypted.
ROOT_CA_SUFFIX = b"/configmaps/kube-system/kube-root-ca.crt"
# In protobuf, field 5 of ObjectMeta with 36 bytes. In both encodings, the object's UID precedes those of its owners.
_UID = re.compile(rb'(?:\x2a\x24|"uid": ?")([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})')
# After the UID: an empty resourceVersion, the generation, and field 8 with the seconds as a varint.
_CREATED = re.compile(rb"(?:\x32\x00)?(?:\x38[\x00-\x7f])?\x42[\x06-\x0c]\x08([\x80-\xff]{4}[\x00-\x7f])")
_CREATED_JSON = re.compile(rb'"creationTimestamp": ?"([0-9-]{10}T[0-9:]{8}Z)"')


def cluster_uid(namespace: bytes) -> str:
    """Return the UID in the stored value of a Namespace, or "" if it has none or is encrypted."""
    match = _UID.search(namespace)
    return match[1].decode() if match else ""


def created_at(namespace: bytes) -> datetime | None:
    """Return the creation time in the stored value of a Namespace, or None if it has none or is encrypted."""
    if match := _CREATED_JSON.search(namespace):
        with suppress(ValueError):
            return datetime.fromisoformat(match[1].decode())
    uid = _UID.search(namespace)
    if uid and (match := _CREATED.match(namespace, uid.end())):
        seconds = sum((byte & 0x7F) << 7 * place for place, byte in enumerate(match[1]))
        return datetime.fromtimestamp(seconds, UTC)
    return None
