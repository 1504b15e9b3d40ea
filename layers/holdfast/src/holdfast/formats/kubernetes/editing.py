"""Change single fields of a stored object. In protobuf, all other fields keep their bytes, including unknown ones."""

import base64
import json
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from holdfast.formats.kubernetes.cbor import SELF_DESCRIBED, read_cbor
from holdfast.formats.kubernetes.decoder import read_json
from holdfast.formats.kubernetes.messages import Field, Messages, messages_of
from holdfast.formats.kubernetes.stored import read_envelope
from holdfast.formats.kubernetes.wire import BYTES, VARINT, damaged, encode_varint, fields

# New values by their path, such as "spec.replicas", in the form that the API serves. None removes a field.
type Edits = Mapping[str, Any]

_PROTOBUF = b"k8s\0"
_ENVELOPE_OBJECT = 2


def edit_value(value: bytes, edits: Edits) -> bytes:
    """Return the value with the edits. CBOR becomes JSON, which every API server reads.

    Raises DamagedError `object_damaged` for any other encoding than these and protobuf.
    """
    if not edits:
        return value
    if not value.startswith(_PROTOBUF):
        return _edit_json(value, edits)
    api_version, kind, message = read_envelope(value)
    for path, content in edits.items():
        message = _edit_message(messages_of(api_version), kind, message, path.split("."), content)
    return _PROTOBUF + _replace(value[len(_PROTOBUF) :], _ENVELOPE_OBJECT, [message])


def _edit_json(value: bytes, edits: Edits) -> bytes:
    document = read_cbor(value) if value.startswith(SELF_DESCRIBED) else read_json(value, "")
    for path, content in edits.items():
        *parents, name = path.split(".")
        parent = document
        for each in parents:
            parent = parent.setdefault(each, {})
        if content is None:
            parent.pop(name, None)
        else:
            parent[name] = content
    return json.dumps(document, separators=(",", ":")).encode()


def _edit_message(messages: Messages, name: str, data: bytes, path: list[str], content: Any) -> bytes:
    found = [(number, field) for number, field in (messages.get(name) or {}).items() if field.name == path[0]]
    if not found:
        raise damaged(f"{name} has no field {path[0]}")
    number, field = found[0]
    if len(path) == 1:
        return _replace(data, number, list(_encode_field(messages, field, content)))
    inner = dict(fields(data)).get(number, b"")
    if isinstance(inner, int):
        raise damaged(f"{field.name} is a number, but should be a message")
    return _replace(data, number, [_edit_message(messages, field.type, inner, path[1:], content)])


def _replace(data: bytes, number: int, values: list[int | bytes]) -> bytes:
    """Kubernetes' objects have no fields of fixed width, so each number is a varint."""
    others = [each for each in fields(data) if each[0] != number]
    ordered = sorted((*others, *((number, each) for each in values)), key=lambda each: each[0])
    return b"".join(_on_wire(*each) for each in ordered)


def _on_wire(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return encode_varint(number << 3 | VARINT) + encode_varint(value)
    return encode_varint(number << 3 | BYTES) + encode_varint(len(value)) + value


def _encode_field(messages: Messages, field: Field, content: Any) -> Iterator[int | bytes]:
    if content is None:
        return
    if field.collection == "{}":
        for key, each in sorted(content.items()):
            yield _on_wire(1, key.encode()) + _on_wire(2, _encode(messages, field.type, each))
    else:
        for each in content if field.collection else [content]:
            yield _encode(messages, field.type, each)


def _encode(messages: Messages, type_name: str, content: Any) -> int | bytes:
    if type_name in ("int", "bool"):
        return int(content)
    if type_name == "string":
        return str(content).encode()
    if type_name == "bytes":
        return base64.b64decode(content)
    if type_name == "quantity":
        return _on_wire(1, str(content).encode())
    if type_name == "intstr":
        is_text = isinstance(content, str)
        return _on_wire(1, int(is_text)) + (_on_wire(3, content.encode()) if is_text else _on_wire(2, content))
    if type_name == "time":
        return _on_wire(1, int(datetime.fromisoformat(content).timestamp()))
    message = messages.get(type_name)
    if message is None:
        raise ValueError(f"cannot encode a value of the type {type_name}")
    return b"".join(
        _on_wire(number, each)
        for number, field in message.items()
        for each in _encode_field(messages, field, content.get(field.name) if field.name else content)
    )
