"""Decode the selected objects of a backup into manifests, and sort them into restore order."""

import re
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from holdfast.common.text.name_lists import join_first
from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.messages import messages_of
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.objects.rules.manifest import Object, group_kind, manifest_of
from holdfast.objects.rules.opaque import is_protobuf

CRD_GROUP_KIND = "CustomResourceDefinition.apiextensions.k8s.io"
_OTHER = "*"
# The restore order. It uses the resource names in etcd keys, because those are readable even for encrypted objects.
# Network policies and Services precede workloads, so that pods start with their network policies in force and their
# Service environment variables set. A workload's revisions and held-back pods precede it, so that it adopts them
# instead of starting over. Quotas and webhooks come last: a new quota rejects everything until its controller has
# counted the usage, and a webhook rejects everything until its pods run. Stored plans depend on this order.
_ORDER = (
    *("customresourcedefinitions.apiextensions.k8s.io", "namespaces", "priorityclasses", "runtimeclasses"),
    *("storageclasses", "persistentvolumes", "persistentvolumeclaims"),
    *("clusterroles", "roles", "serviceaccounts", "clusterrolebindings", "rolebindings"),
    *("secrets", "configmaps", "limitranges", "networkpolicies", "services", "endpoints", "imagestreams"),
    *("controllerrevisions", "replicasets", "pods", "statefulsets", "deployments", "daemonsets", "cronjobs", "jobs"),
    *("ingressclasses", "ingresses", "poddisruptionbudgets", "horizontalpodautoscalers"),
    _OTHER,
    *("resourcequotas", "mutatingwebhookconfigurations", "validatingwebhookconfigurations"),
)
# These embed immutable JSON, which Kubernetes compares byte by byte. Encoding it again would make every patch fail.
_VERBATIM = ("controllerrevisions", "resourceclaims", "resourceclaimtemplates")
_OWNER_FIELDS = ("apiVersion", "kind", "name")


class Obstacle(NamedTuple):
    code: str
    reason: str


DAMAGED = Obstacle("object_damaged", "the stored value is not a valid object")


@dataclass(frozen=True)
class Candidate:
    """An object selected for a restore. `stored` and `manifest` are empty if its value is encrypted or damaged."""

    key: ParsedKey
    kind: str
    api_version: str = ""
    stored: Object = field(default_factory=dict, repr=False)
    manifest: Object = field(default_factory=dict, repr=False)
    owners: tuple[Object, ...] = ()
    opaque: bytes = field(default=b"", repr=False)  # the raw value, if only its metadata can be decoded
    encryption: str = ""
    obstacle: Obstacle | None = None
    requested_by_name: bool = False  # requested as KIND/NAME
    is_dependency: bool = False  # included only because a requested object needs it
    needed_by: str = ""  # for a cluster-wide dependency: what needs it, or what it grants
    is_copy: bool = False  # written into another namespace or cluster; for a volume: only its claim is
    original_volume: str = ""  # for the copy of a claim: the volume that stays with the original
    verbatim: bytes = field(default=b"", repr=False)  # the raw value, if it is one of `_VERBATIM`
    notes: tuple[str, ...] = ()  # how `manifest` differs from the backup
    left_out: str = ""  # why a restore of the whole cluster (provider.py) or a copy (outside.py) skips it
    is_held_back: bool = False  # it is left out because it acts outside the cluster
    is_trimmed: bool = False  # a binding that lacks the subjects outside the selection
    is_beside_original: bool = False  # a copy in the original's cluster

    @property
    def group_kind(self) -> str:
        return group_kind(self.api_version, self.kind)

    @property
    def metadata(self) -> Object:
        return dict(self.stored.get("metadata", {}))

    @property
    def spec(self) -> Object:
        spec = self.stored.get("spec")
        return spec if isinstance(spec, dict) else {}


def candidate_of(value: StoredObject, key: ParsedKey, *, allow_unknown_fields: bool = False) -> Candidate:
    """Decode a stored value. If it cannot be restored, set `obstacle` instead of raising an error."""
    undecoded = Candidate(key, kind_of(key.resource))
    if value.encryption:
        return replace(undecoded, encryption=value.encryption)
    try:
        return _decode(value, key, allow_unknown_fields)
    except DamagedError, AttributeError, LookupError, TypeError, RecursionError:
        # The built-in exceptions occur when a value decodes, but lacks the structure that its kind requires.
        return replace(undecoded, obstacle=DAMAGED)


def undecodable_obstacle(candidate: Candidate) -> Obstacle:
    """Return the obstacle for an opaque (undecodable) object, which can be created but not overwritten."""
    return Obstacle("object_kind_unknown", f"Holdfast cannot decode {candidate.api_version} {candidate.kind}")


def restore_order(candidate: Candidate) -> tuple[int, ParsedKey]:
    """Return a sort key that puts an object after the objects that it needs."""
    return key_order(candidate.key)


def key_order(key: ParsedKey) -> tuple[int, ParsedKey]:
    return _ORDER.index(key.resource if key.resource in _ORDER else _OTHER), key


def _decode(value: StoredObject, key: ParsedKey, allow_unknown_fields: bool) -> Candidate:
    stored, unknown = value.decoded()
    if (stored["metadata"].get("namespace", ""), stored["metadata"]["name"]) != (key.namespace, key.name):
        raise DamagedError("object_damaged", "the object's name or namespace does not match its etcd key")
    unknown = [path for path in dict.fromkeys(unknown) if not path.startswith(("status.", "metadata."))]
    for path in unknown:
        _drop(stored, path)
    obstacle, opaque = None, b""
    if unknown and not messages_of(stored["apiVersion"]).get(stored["kind"]):
        opaque = value.value
    elif unknown and not allow_unknown_fields:
        reason = f"unknown fields {join_first(unknown, 3)}; --allow-unknown-fields drops them"
        obstacle = Obstacle("object_fields_unknown", reason)
    references = stored["metadata"].get("ownerReferences") or ()
    owners = tuple(each | {name: str(each[name]) for name in _OWNER_FIELDS} for each in references)
    verbatim = value.value if key.resource in _VERBATIM and is_protobuf(value.value) else b""
    head = key, stored["kind"], stored["apiVersion"]
    return Candidate(*head, stored, manifest_of(stored), owners, opaque, obstacle=obstacle, verbatim=verbatim)


def _drop(value: Any, path: str) -> None:
    """Remove the field at a decoder path, such as `spec.containers[0].99`."""
    *parents, last = re.findall(r"[^.\[\]]+", path)
    for name in parents:
        value = value[int(name) if isinstance(value, list) else name]
    del value[last]
