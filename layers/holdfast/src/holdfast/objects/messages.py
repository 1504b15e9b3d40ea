"""Schemas of the known protobuf messages, written as tables and parsed on first use.

A table is text with one paragraph per message: the message name, then each field's number and definition.

    Toleration
        1 key  2 operator  3 value  4 effect  5 tolerationSeconds!:int

A field is a string unless `name:type` gives a type: int, bool, bytes, time, microtime, quantity, intstr, json (bytes
that contain JSON), strings (a message that wraps an array of strings), or another message.
`name[]` is an array of such values, and `name{}` is a map of them with string keys.

    name!    shown even when empty (in Go, a pointer or a field without `omitempty`)
    name?    like `name!`, and shown as null when absent from the encoded message
    +Type    a message whose fields are inlined into the parent
"""

import re
from functools import cache
from importlib import import_module
from typing import NamedTuple

_FIELD = re.compile(r"(?P<name>\w+)(?P<mark>[!?]?)(?P<many>\[\]|\{\}|)(?::(?P<type>\w+))?|\+(?P<inline>\w+)")

# Each API group's tables, in addition to the shared ones. The first table that defines a message wins. A version is
# listed only if its messages differ from those of other versions.
_TABLES: dict[str, tuple[str, ...]] = {
    "": (),
    "admissionregistration.k8s.io": ("admission",),
    "apps": ("workloads",),
    "autoscaling": ("autoscaling",),
    "autoscaling/v1": ("autoscaling_v1", "autoscaling"),
    "batch": ("workloads",),
    "certificates.k8s.io": ("requests",),
    "coordination.k8s.io": ("policies",),
    "discovery.k8s.io": ("discovery",),
    "discovery.k8s.io/v1beta1": ("discovery_v1beta1", "discovery"),
    "flowcontrol.apiserver.k8s.io": ("requests",),
    "flowcontrol.apiserver.k8s.io/v1beta1": ("requests_v1beta1", "requests"),
    "flowcontrol.apiserver.k8s.io/v1beta2": ("requests_v1beta1", "requests"),
    "networking.k8s.io": ("networking",),
    "networking.k8s.io/v1beta1": ("networking_v1beta1", "networking"),
    "node.k8s.io": ("policies",),
    "policy": ("policies",),
    "rbac.authorization.k8s.io": ("access",),
    "resource.k8s.io/v1": ("devices",),
    "resource.k8s.io/v1beta2": ("devices",),
    "scheduling.k8s.io": ("policies",),
    "storage.k8s.io": ("policies",),
}
_SHARED = ("core", "pods", "volumes", "meta")


class Field(NamedTuple):
    """A message field. `collection` is "[]", "{}" or "". `name` is empty for an inline message."""

    name: str
    type: str = "string"
    collection: str = ""
    keeps_empty: bool = False
    null_when_absent: bool = False


type Message = dict[int, Field]


class Messages:
    """The messages of an API version. The first table that defines a message wins."""

    def __init__(self, tables: tuple[str, ...]) -> None:
        self._tables = tuple(_table(name) for name in tables)

    def get(self, name: str) -> Message | None:
        return next((table[name] for table in self._tables if name in table), None)


@cache
def messages_of(api_version: str) -> Messages:
    """Return the schemas of an API version.

    An unknown API group gets only the metadata schemas, because its kinds may have the same names as built-in ones.
    """
    tables = _TABLES.get(api_version, _TABLES.get(api_version.rpartition("/")[0]))
    return Messages(("meta",) if tables is None else (*tables, *_SHARED))


@cache
def _table(name: str) -> dict[str, Message]:
    text: str = import_module(f"holdfast.objects.tables.{name}").MESSAGES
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
    return Field(parts["name"], parts["type"] or "string", parts["many"], mark != "", mark == "?")
