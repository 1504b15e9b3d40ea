"""Schemas of the known protobuf messages, written as tables and parsed on first use.

A table is text with one paragraph per message: the message name, then each field's number and definition.

    Toleration
        1 key  2 operator  3 value  4 effect  5 tolerationSeconds!:int

A field is a string unless `name:type` gives a type: int, bool, bytes, time, microtime, quantity, intstr, json (bytes
that contain JSON), strings (a message that wraps an array of strings), or another message.
`name[]` is an array of such values, and `name{}` is a map of them with string keys.

    name!    shown even when empty (in Go, a pointer or a field without `omitempty`)
    name?    like `name!`, and shown as null when absent from the encoded message
    name*[]  an array (or `name*{}`, a map) inside a message of its own, so that empty differs from absent
    +Type    a message whose fields are inlined into the parent
"""

import re
from functools import cache, lru_cache
from importlib import import_module
from typing import NamedTuple

_FIELD = re.compile(
    r"(?P<name>\w+)(?P<mark>[!?]?)(?P<wrapped>\*?)(?P<many>\[\]|\{\}|)(?::(?P<type>\w+))?|\+(?P<inline>\w+)"
)

_WORKLOADS = ("workloads", "pod_groups_v1beta1", "pod_groups")
# The tables of each API version, in addition to the shared ones. The first table that defines a message wins. Versions
# of one group may use the same field number for different things, so a version that is not listed is not decoded.
_VERSIONS: dict[str, dict[str, tuple[str, ...]]] = {
    "": {"v1": ()},
    "admissionregistration.k8s.io": {"v1 v1beta1 v1alpha1": ("admission",)},
    "apps": {"v1 v1beta2 v1beta1": _WORKLOADS},
    "autoscaling": {"v2 v2beta2": ("autoscaling",), "v1": ("autoscaling_v1", "autoscaling")},
    "batch": {"v1 v1beta1 v2alpha1": _WORKLOADS},
    "certificates.k8s.io": {
        "v1": ("requests", "certificates_v1", "certificates"),
        "v1beta1 v1alpha1": ("requests", "certificates"),
    },
    "coordination.k8s.io": {"v1 v1beta1 v1alpha2": ("policies",)},
    "discovery.k8s.io": {"v1": ("discovery",), "v1beta1 v1alpha1": ("discovery_v1beta1", "discovery")},
    "events.k8s.io": {"v1 v1beta1": ("events",)},
    "extensions": {"v1beta1": ("extensions", "networking_v1beta1", "networking", *_WORKLOADS)},
    "flowcontrol.apiserver.k8s.io": {
        "v1 v1beta3": ("requests",),
        "v1beta2 v1beta1 v1alpha1": ("requests_v1beta1", "requests"),
    },
    "internal.apiserver.k8s.io": {"v1alpha1": ("migrations",)},
    "networking.k8s.io": {"v1 v1alpha1": ("networking",), "v1beta1": ("networking_v1beta1", "networking")},
    "node.k8s.io": {"v1 v1beta1": ("policies",)},
    "policy": {"v1": ("policies",), "v1beta1": ("policies", "pod_security")},
    "rbac.authorization.k8s.io": {"v1 v1beta1": ("access",), "v1alpha1": ("access_v1alpha1", "access")},
    "resource.k8s.io": {
        "v1 v1beta2": ("devices", "device_taints"),
        "v1beta1": ("devices_v1beta1", "devices", "device_taints"),
        "v1alpha3": ("device_taints",),
    },
    "scheduling.k8s.io": {
        "v1": ("policies",),
        "v1beta1 v1alpha3": ("policies", "pod_groups_v1beta1", "pod_groups"),
        "v1alpha2": ("pod_groups",),
        "v1alpha1": ("pod_groups_v1alpha1", "pod_groups", "policies"),
    },
    "storage.k8s.io": {"v1 v1beta1 v1alpha1": ("policies",)},
    "storagemigration.k8s.io": {"v1 v1beta1": ("migrations",), "v1alpha1": ("migrations_v1alpha1", "migrations")},
    "apps.openshift.io": {"v1": ("openshift_apps",)},
    "build.openshift.io": {"v1": ("openshift_builds",)},
    "image.openshift.io": {"v1": ("openshift_images",)},
    "oauth.openshift.io": {"v1": ("openshift_users",)},
    "route.openshift.io": {"v1": ("openshift_routes",)},
    "security.openshift.io": {"v1": ()},
    "template.openshift.io": {"v1": ("openshift_templates",)},
    "user.openshift.io": {"v1": ("openshift_users",)},
}
_TABLES = {
    f"{group}/{version}".lstrip("/"): tables
    for group, by_versions in _VERSIONS.items()
    for versions, tables in by_versions.items()
    for version in versions.split()
}
_SHARED = ("core", "pods", "volumes", "meta")


class Field(NamedTuple):
    """A message field. `collection` is "[]", "{}" or "". `name` is empty for an inline message."""

    name: str
    type: str = "string"
    collection: str = ""
    keeps_empty: bool = False
    null_when_absent: bool = False
    is_wrapped: bool = False


type Message = dict[int, Field]


class Messages:
    """The messages of an API version. The first table that defines a message wins."""

    def __init__(self, tables: tuple[str, ...]) -> None:
        self._tables = tuple(_table(name) for name in tables)

    def get(self, name: str) -> Message | None:
        return next((table[name] for table in self._tables if name in table), None)


@lru_cache(maxsize=256)
def known_versions(group: str) -> tuple[str, ...]:
    """Return the versions of an API group that have tables."""
    return tuple(" ".join(_VERSIONS.get(group, ())).split())


@cache
def messages_of(api_version: str) -> Messages:
    """Return the schemas of an API version.

    An unknown API version gets only the metadata schemas, because its kinds may have the same names as known ones.
    """
    tables = _TABLES.get(api_version)
    return Messages(("meta",) if tables is None else (*tables, *_SHARED))


@cache
def _table(name: str) -> dict[str, Message]:
    text: str = import_module(f"holdfast.formats.kubernetes.tables.{name}").MESSAGES
    return {lines[0]: _message(lines[1:]) for part in text.strip().split("\n\n") if (lines := part.split())}


def _message(words: list[str]) -> Message:
    return {int(number): _field(word) for number, word in zip(words[::2], words[1::2], strict=True)}


def _field(word: str) -> Field:
    parts = _FIELD.fullmatch(word)
    if parts is None:
        raise ValueError(f"{word!r} is not a field")
    if parts["inline"]:
        return Field("", parts["inline"])
    mark = parts["mark"]
    return Field(
        parts["name"], parts["type"] or "string", parts["many"], mark != "", mark == "?", parts["wrapped"] != ""
    )
