"""Restore built-in kinds that Holdfast cannot decode, by sending their stored protobuf to the API server."""

from holdfast.formats.kubernetes.wire import encode_varint, fields
from holdfast.objects.rules.manifest import Object

_MAGIC = b"k8s\0"
# Pairs of (stored, served) API versions whose messages have the same field numbers.
_SAME_ENCODING = {("resource.k8s.io/v1beta2", "resource.k8s.io/v1")}


def is_protobuf(value: bytes) -> bool:
    return value.startswith(_MAGIC)


def is_wire_compatible(stored_version: str, served_version: str) -> bool:
    return stored_version == served_version or (stored_version, served_version) in _SAME_ENCODING


def with_metadata(value: bytes, manifest: Object) -> bytes:
    """Return a stored value with the apiVersion and metadata of `manifest` in place of its own."""
    envelope = dict(fields(value.removeprefix(_MAGIC)))
    content = b"".join(_field(number, each) for number, each in fields(bytes(envelope[2])) if number != 1)
    type_meta = _field(1, manifest["apiVersion"]) + _field(2, manifest["kind"])
    return _MAGIC + _field(1, type_meta) + _field(2, _field(1, _object_meta(manifest["metadata"])) + content)


def _object_meta(metadata: Object) -> bytes:
    parts = [_field(1, metadata["name"]), _field(3, metadata.get("namespace", ""))]
    for number, name in ((11, "labels"), (12, "annotations")):
        parts += [_field(number, _field(1, key) + _field(2, text)) for key, text in metadata.get(name, {}).items()]
    parts += [_field(14, each) for each in metadata.get("finalizers", ())]
    return b"".join(parts)


def _field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return encode_varint(number << 3) + encode_varint(value)
    data = value.encode() if isinstance(value, str) else value
    return encode_varint(number << 3 | 2) + encode_varint(len(data)) + data
