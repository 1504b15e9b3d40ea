"""The names that kubectl accepts for kinds: Deployment, deployments, deploy, deployments.apps."""

from collections.abc import Iterator

# The built-in kinds that are stored in etcd, with their short names from `kubectl api-resources`.
_SHORT_NAMES = {
    "APIService": "",
    "CSIDriver": "",
    "CSINode": "",
    "CSIStorageCapacity": "",
    "CertificateSigningRequest": "csr",
    "ClusterRole": "",
    "ClusterRoleBinding": "",
    "ConfigMap": "cm",
    "ControllerRevision": "",
    "CronJob": "cj",
    "CustomResourceDefinition": "crd crds",
    "DaemonSet": "ds",
    "Deployment": "deploy",
    "DeviceClass": "",
    "EndpointSlice": "",
    "Endpoints": "ep",
    "Event": "ev",
    "FlowSchema": "",
    "HorizontalPodAutoscaler": "hpa",
    "IPAddress": "ip",
    "Ingress": "ing",
    "IngressClass": "",
    "Job": "",
    "Lease": "",
    "LimitRange": "limits",
    "MutatingWebhookConfiguration": "",
    "Namespace": "ns",
    "NetworkPolicy": "netpol",
    "Node": "no",
    "PersistentVolume": "pv",
    "PersistentVolumeClaim": "pvc",
    "Pod": "po",
    "PodDisruptionBudget": "pdb",
    "PodSecurityPolicy": "psp",
    "PodTemplate": "",
    "PriorityClass": "pc",
    "PriorityLevelConfiguration": "",
    "ReplicaSet": "rs",
    "ReplicationController": "rc",
    "ResourceClaim": "",
    "ResourceClaimTemplate": "",
    "ResourceQuota": "quota",
    "ResourceSlice": "",
    "Role": "",
    "RoleBinding": "",
    "RuntimeClass": "",
    "Secret": "",
    "Service": "svc",
    "ServiceAccount": "sa",
    "ServiceCIDR": "",
    "StatefulSet": "sts",
    "StorageClass": "sc",
    "ValidatingAdmissionPolicy": "",
    "ValidatingAdmissionPolicyBinding": "",
    "ValidatingWebhookConfiguration": "",
    "VolumeAttachment": "",
    "VolumeAttributesClass": "vac",
}


def _plural(kind: str) -> str:
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith("y") and not name.endswith(("ay", "ey", "oy")):
        return f"{name[:-1]}ies"
    return f"{name}es" if name.endswith(("s", "x", "ch", "sh")) else f"{name}s"


def _names() -> Iterator[tuple[str, str]]:
    for kind, short in _SHORT_NAMES.items():
        for name in (_plural(kind), *short.split()):
            yield name, kind


_KINDS = dict(_names())


def kind_of(resource: str) -> str:
    """Return the kind for a key's resource name, or the name itself if the resource is not built in."""
    return _KINDS.get(resource, resource)


class KindName:
    """A kind as a user names it, with or without its API group."""

    def __init__(self, text: str) -> None:
        self._name, _, self._group = text.lower().partition(".")
        self._kind = _KINDS.get(self._name, self._name).lower()

    def may_match(self, resource: str) -> bool:
        """Return False if `resource` is a different built-in kind, so that the caller can skip reading the value."""
        kind = _KINDS.get(resource)
        return kind is None or kind.lower() == self._kind

    def matches_key(self, resource: str) -> bool:
        """Match by the etcd key alone. The keys of built-in kinds have no API group."""
        if resource in _KINDS:
            return self.may_match(resource)
        plural, _, group = resource.partition(".")
        return plural in (self._name, _plural(self._kind)) and (not group or self._group in ("", group))

    def matches(self, kind: str, resource: str, api_version: str) -> bool:
        """Return whether an object has this kind.

        `resource` comes from the key. It supplies the group for encrypted objects, which have no `api_version`.
        """
        plural, _, group = resource.partition(".")
        if api_version:
            group = api_version.rpartition("/")[0]
        name_matches = kind.lower() == self._kind or plural in (self._name, _plural(self._name))
        return name_matches and self._group in ("", group)
