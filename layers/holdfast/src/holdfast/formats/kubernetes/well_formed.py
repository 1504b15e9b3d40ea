"""Check that an API server could decode a stored value, without building the object.

This is several times faster than `StoredObject.decoded`, and follows the API server rather than our decoder where they
differ: text need not be UTF-8, and an object needs no name. A field of a known message must have the right wire type,
quantities must parse, and embedded JSON must be valid. Unknown fields are skipped. In one respect it is stricter: a
map entry must be well-formed on its own, whereas the API server would read on into the next field.
(Source: the `Unmarshal` methods in Kubernetes' `generated.pb.go`; apimachinery `api/resource/quantity.go`.)
"""

import json
import re
from collections.abc import Callable
from functools import lru_cache
from typing import Any, NamedTuple, NoReturn

from holdfast.formats.kubernetes.cbor import SELF_DESCRIBED, read_cbor
from holdfast.formats.kubernetes.decoder import MAX_DEPTH
from holdfast.formats.kubernetes.kinds import built_in_kind
from holdfast.formats.kubernetes.messages import Messages, messages_of
from holdfast.formats.kubernetes.wire import BYTES, FIXED32, FIXED64, VARINT, damaged, fields, read_varint

_PROTOBUF = b"k8s\0"
_FIXED_BYTES = {FIXED64: 8, FIXED32: 4}
_QUANTITY = re.compile(rb"(?=.)[+-]?\d*\.?\d*(?:[numkMGTPE]|[KMGTPE]i|[eE][+-]?\d+)?")
# Objects from one template share most of their messages, so those of these sizes are checked only once.
_MIN_SHARED_BYTES, _MAX_SHARED_BYTES, _MAX_SHARED_MESSAGES = 24, 8192, 8192
_API_VERSION = re.compile(r"v1|[a-z0-9.-]+/v\d+(?:(?:alpha|beta)\d+)?")


class _Layout:
    """What to do with each valid tag's content: check it as a message, pass it to a function, or (True) nothing."""

    def __init__(self, tags: "dict[int, _Layout | Callable[[bytes], None] | bool]") -> None:
        self.tags = tags


class CheckedValue(NamedTuple):
    """`is_complete` is false for protobuf of an unknown kind, of which only the metadata and outline were checked."""

    group: str
    is_complete: bool
    version: str


def check_value(resource: str, value: bytes) -> CheckedValue:
    """Check a decrypted value of a resource, named as in `ParsedKey`. Raises DamagedError `object_damaged`.

    The error never quotes the value, which may be a Secret.
    """
    if not value.startswith(_PROTOBUF):
        match read_cbor(value) if value.startswith(SELF_DESCRIBED) else _read_json(value):
            case {"apiVersion": str(api_version), "kind": str(kind)}:
                return CheckedValue(_check_type(resource, api_version, kind), True, api_version.rpartition("/")[2])
        raise damaged("the value has no apiVersion or kind")
    envelope = dict(fields(value[len(_PROTOBUF) :]))
    type_meta, raw = envelope.get(1, b""), envelope.get(2, b"")
    if isinstance(type_meta, int) or isinstance(raw, int):
        raise damaged("invalid object envelope")
    layout, checked = _layout_of_type(resource, type_meta)
    try:
        _check_message(raw, layout, 0)
    except IndexError:
        raise damaged("the last field is truncated") from None
    return checked


def _check_type(resource: str, api_version: str, kind: str) -> str:
    """Check that a resource can hold this type, and return the type's API group."""
    group = api_version.rpartition("/")[0]
    if known := built_in_kind(resource):
        fits = kind == known.kind and group in (known.group, *_former_groups(known.group))
    else:
        fits = bool(kind) and resource.partition(".")[2] in ("", group)
    if not fits or not (_API_VERSION.fullmatch(api_version) or (group and not known)):
        raise damaged(f"its apiVersion or kind is not that of {resource}")
    return group


def _former_groups(group: str) -> tuple[str, ...]:
    """Return the groups in which a group's kinds were once stored. OpenShift 3 used the core group."""
    return ("extensions", "") if group.count(".") == 2 and not group.endswith(".k8s.io") else ("extensions",)


@lru_cache(maxsize=1024)
def _layout_of_type(resource: str, type_meta: bytes) -> tuple[_Layout, CheckedValue]:
    names = {number: text.decode(errors="replace") for number, text in fields(type_meta) if isinstance(text, bytes)}
    api_version, kind = names.get(1, ""), names.get(2, "")
    group, messages = _check_type(resource, api_version, kind), messages_of(api_version)
    is_known = messages.get(kind) is not None
    checked = CheckedValue(group, is_known, api_version.rpartition("/")[2])
    return _layout(messages, kind if is_known else "Object", {}), checked


def _layout(messages: Messages, name: str, built: dict[str, _Layout]) -> _Layout:
    if name in built:
        return built[name]
    layout = built[name] = _Layout({})
    for number, field in (messages.get(name) or {}).items():
        if field.type in ("int", "bool"):
            content: _Layout | bool = True
            wire_types = (VARINT, BYTES) if field.collection == "[]" else (VARINT,)  # an array may be packed
        else:
            content, wire_types = _SCALARS.get(field.type) or _layout(messages, field.type, built), (BYTES,)
        if field.collection == "{}":
            content, wire_types = _Layout({_tag(1): True, _tag(2, wire_types[0]): content}), (BYTES,)
        if field.is_wrapped:
            content, wire_types = _Layout({_tag(1, each): content for each in wire_types}), (BYTES,)
        layout.tags |= {_tag(number, each): content for each in wire_types}
    return layout


def _check_message(data: bytes, layout: _Layout, depth: int) -> None:
    """Check a message. This runs for every field of a database, so short varints are read inline."""
    if depth > MAX_DEPTH:
        raise damaged(f"messages are nested more than {MAX_DEPTH} levels deep")
    offset, end, tags = 0, len(data), layout.tags
    while offset < end:
        tag = data[offset]
        if tag > 0x7F:
            tag, offset = read_varint(data, offset)
        else:
            offset += 1
        content = tags.get(tag)
        if content is None:
            _check_unknown_tag(tag, layout)
            if tag & 7 in _FIXED_BYTES:
                offset += _FIXED_BYTES[tag & 7]
                continue
        number = data[offset]
        if number <= 0x7F:
            offset += 1
        elif data[offset + 1] <= 0x7F:
            number, offset = number & 0x7F | data[offset + 1] << 7, offset + 2
        else:
            number, offset = read_varint(data, offset)
        if tag & 7 == BYTES:
            start, offset = offset, offset + number
            if content is True or offset > end:
                continue
            if isinstance(content, _Layout):
                check = _check_once if _MIN_SHARED_BYTES <= number <= _MAX_SHARED_BYTES else _check_message
                check(data[start:offset], content, depth + 1)
            elif content:
                content(data[start:offset])
    if offset > end:
        raise damaged("a field is longer than its message")


_check_once = lru_cache(_MAX_SHARED_MESSAGES)(_check_message)


def _check_unknown_tag(tag: int, layout: _Layout) -> None:
    number = tag >> 3
    if number == 0 or tag & 7 not in (VARINT, BYTES, *_FIXED_BYTES):
        raise damaged("a field has an invalid tag")
    if _tag(number) in layout.tags or _tag(number, VARINT) in layout.tags:
        raise damaged(f"field {number} has the wrong wire type")


def _tag(number: int, wire_type: int = BYTES) -> int:
    return number << 3 | wire_type


def _check_quantity(text: bytes) -> None:
    if not _QUANTITY.fullmatch(text):
        raise damaged("a quantity is invalid")


def _check_embedded_json(data: bytes) -> None:
    if data and not data.startswith((SELF_DESCRIBED, _PROTOBUF)):
        _read_json(data)


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(name)


def _read_json(data: bytes) -> Any:
    try:
        return _JSON.decode(data.decode("latin-1"))  # Go accepts any bytes in a string
    except ValueError, RecursionError:
        raise damaged("it is not valid protobuf, JSON or CBOR") from None


_JSON = json.JSONDecoder(parse_constant=_reject_constant)
_TIME = _Layout({_tag(1, VARINT): True, _tag(2, VARINT): True})
_SCALARS: dict[str, _Layout | bool] = {
    "string": True,
    "bytes": True,
    "strings": _Layout({_tag(1): True}),
    "time": _TIME,
    "microtime": _TIME,
    "intstr": _Layout(_TIME.tags | {_tag(3): True}),
    "quantity": _Layout({_tag(1): _check_quantity}),
    "json": _Layout({_tag(1): _check_embedded_json}),
}
