"""Parse an etcd key into resource, namespace and name, whatever the API server's --etcd-prefix is.

    /registry/pods/harbour/lamp-0                         pods  harbour  lamp-0
    /registry/services/specs/harbour/gate                 services  harbour  gate
    /registry/quay.example.com/moorings/harbour/east-1    moorings.quay.example.com  harbour  east-1
    /clusters/blue/minions/n1                             nodes  n1
    /openshift.io/oauth/clients/console                   oauthclients  console

A prefix can have any number of segments, so a key is read from its end: it ends with an API group and a resource, or
with a built-in resource, followed by an optional namespace and a name. Only a group contains a dot. Below the default
prefixes, an unknown resource is accepted too. A prefix that ends like a group, such as /clusters/prod.example, cannot
be recognized from one key: see `KeyNormalizer`.

Even an object's kind is stored in its value, so if the value is encrypted, the key is all that is known about the
object. (Source: Kubernetes `test/integration/etcd/data.go`; OpenShift's `specialDefaultResourcePrefixes`.)
"""

from collections.abc import Callable, Iterable
from functools import cached_property, lru_cache
from typing import NamedTuple

DEFAULT_PREFIXES = ("/registry", "/kubernetes.io", "/openshift.io")
SYSTEM_NAMESPACE = "kube-system"  # the API server creates it and refuses to delete it
_VOLATILE = ("events", "leases", "masterleases")
# Paths that differ from the resource's name.
_RESOURCES = {
    "minions": "nodes",
    "controllers": "replicationcontrollers",
    "ingress": "ingresses",
    "services/specs": "services",
    "services/endpoints": "endpoints",
    "oauth/accesstokens": "oauthaccesstokens",
    "oauth/authorizetokens": "oauthauthorizetokens",
    "oauth/clientauthorizations": "oauthclientauthorizations",
    "oauth/clients": "oauthclients",
    "useridentities": "identities",
    "registry/egressnetworkpolicy": "egressnetworkpolicies",
    "registry/sdnnetnamespaces": "netnamespaces",
    "registry/sdnnetworks": "clusternetworks",
    "registry/sdnsubnets": "hostsubnets",
}
_NAMESPACED = """
    buildconfigs builds configmaps controllerrevisions controllers cronjobs csistoragecapacities daemonsets
    deploymentconfigs deployments endpointslices events horizontalpodautoscalers imagestreams ingress jobs
    leasecandidates leases limitranges networkpolicies persistentvolumeclaims podcertificaterequests
    poddisruptionbudgets pods podtemplates replicasets resourceclaims resourceclaimtemplates resourcequotas
    rolebindings roles routes secrets serviceaccounts statefulsets templateinstances templates
"""
_CLUSTER_WIDE = """
    certificatesigningrequests clusterrolebindings clusterroles clustertrustbundles csidrivers csinodes deviceclasses
    devicetaintrules flowschemas ingressclasses ipaddresses masterleases minions mutatingadmissionpolicies
    mutatingadmissionpolicybindings mutatingwebhookconfigurations namespaces peerserverleases persistentvolumes
    podsecuritypolicy priorityclasses prioritylevelconfigurations ranges resourceslices runtimeclasses
    servicecidrs storageclasses storageversionmigrations storageversions validatingadmissionpolicies
    validatingadmissionpolicybindings validatingwebhookconfigurations volumeattachments volumeattributesclasses
"""
# The built-in paths, by the number of segments between path and name.
_BUILT_IN = (frozenset(_CLUSTER_WIDE.split()), frozenset(_NAMESPACED.split()))
_FLANNEL = "coreos.com"  # flannel's own prefix, which looks like an API group


class ParsedKey(NamedTuple):
    """A parsed key. `resource` ends with `.GROUP` if the key includes an API group."""

    resource: str
    namespace: str
    name: str


class _Folder(NamedTuple):
    """A key without its last segment."""

    prefix: str
    path: str
    namespace: str


class KeyNormalizer:
    """Moves a key to /registry if the last segment of its prefix would be parsed as an API group.

    `read_keys` returns keys of the same database, at least those named `SYSTEM_NAMESPACE`. It is not called until a key
    is ambiguous. A normalized key is only for parsing: lookups and decryption need the stored one.
    """

    def __init__(self, read_keys: Callable[[], Iterable[bytes]]) -> None:
        self._read_keys = read_keys

    def __call__(self, key: bytes) -> bytes:
        folder = _parse_folder(key.rpartition(b"/")[0])
        if folder is None or "." not in folder.path:
            return key
        group, _, plural = folder.path.partition("/")
        if folder.prefix in DEFAULT_PREFIXES and (not _is_built_in(plural) or self._has_default_prefix):
            return key
        prefix = f"{folder.prefix}/{group}"
        if prefix not in self._prefixes:
            return key
        return b"/registry/" + key.split(b"/", prefix.count("/") + 1)[-1]

    @cached_property
    def _has_default_prefix(self) -> bool:
        """Unlike `_prefixes`, this stops at the first built-in object below a default prefix."""
        folders = (_parse_folder(key.rpartition(b"/")[0]) for key in self._read_keys())
        return any(each and each.prefix in DEFAULT_PREFIXES and _is_built_in(each.path) for each in folders)

    @cached_property
    def _prefixes(self) -> frozenset[str]:
        suffix = f"/namespaces/{SYSTEM_NAMESPACE}".encode()
        found = (key.removesuffix(suffix) for key in self._read_keys() if key.endswith(suffix))
        return frozenset(outermost(each.decode(errors="backslashreplace") for each in found))


def is_volatile(key: bytes) -> bool:
    """Return whether the key belongs to an Event or a Lease, which change all the time."""
    folder = _parse_folder(key.rpartition(b"/")[0])
    return folder is not None and folder.path in _VOLATILE


def parse_etcd_key(key: bytes) -> ParsedKey | None:
    """Parse a key, or return None if it is not a Kubernetes key."""
    head, _, name = key.rpartition(b"/")
    folder = _parse_folder(head)
    if folder is None:
        return None
    group, slash, plural = folder.path.partition("/")
    resource = f"{plural}.{group}" if slash and "." in group else _RESOURCES.get(folder.path, folder.path)
    return ParsedKey(resource, folder.namespace, name.decode(errors="backslashreplace"))


def resource_folder(key: bytes) -> str | None:
    """Return the prefix and the resource's path, such as /registry/services/specs, or None for a foreign key."""
    folder = _parse_folder(key.rpartition(b"/")[0])
    return f"{folder.prefix}/{folder.path}" if folder else None


def namespace_prefix(key: bytes, value: bytes) -> str | None:
    """Return the prefix below which a Namespace is stored, or None if this is no Namespace. "" is the root."""
    prefix, found, name = key.rpartition(b"/namespaces/")
    if found and key.startswith(b"/") and b"/" not in name and (value.startswith(b"k8s") or b'"Namespace"' in value):
        return prefix.decode(errors="backslashreplace")
    return None


def outermost(prefixes: Iterable[str]) -> list[str]:
    """Return the prefixes that are not below another one, sorted.

    A Pod in a namespace called "namespaces" looks like a Namespace below /registry/pods, and this discards it.
    """
    kept: list[str] = []
    for prefix in sorted(f"{each}/" for each in prefixes):
        if not kept or not prefix.startswith(kept[-1]):
            kept.append(prefix)
    return [each[:-1] for each in kept]


def _is_built_in(path: str) -> bool:
    return path in _BUILT_IN[0] or path in _BUILT_IN[1]


@lru_cache(maxsize=4096)
def _parse_folder(folder: bytes) -> _Folder | None:
    parts = folder.decode(errors="backslashreplace").split("/")
    if parts[0] or len(parts) < 2 or parts[1] == _FLANNEL:
        return None
    start, end = _find_path(parts) or (0, 0)
    return _Folder("/".join(parts[:start]), "/".join(parts[start:end]), "".join(parts[end:])) if start else None


def _find_path(parts: list[str]) -> tuple[int, int] | None:
    """Return the start and end of the resource's path. One segment, the namespace, may follow it."""
    has_default_prefix = f"/{parts[1]}" in DEFAULT_PREFIXES
    first = 2 if has_default_prefix else 1
    for namespaced in (1, 0):
        end = len(parts) - namespaced
        if end <= first or "." in parts[-1] + parts[end - 1]:
            continue
        parent, is_built_in = parts[end - 2], parts[end - 1] in _BUILT_IN[namespaced]
        # A custom resource can be called "jobs", but a dotted first segment is more likely the prefix than its group.
        is_group = "." in parent and not (is_built_in and (end == 3 or parts[end - 1] in ("minions", "masterleases")))
        if end - 2 >= first and (is_group or f"{parent}/{parts[end - 1]}" in _RESOURCES):
            return end - 2, end
        if is_built_in:
            return end - 1, end
    return (2, 3) if has_default_prefix and len(parts) in (3, 4) else None
