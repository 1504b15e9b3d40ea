"""Decode custom resources stored as CBOR. (Source: RFC 8949; apimachinery `serializer/cbor`.)

Kubernetes encodes text as byte strings. Binary data has a tag that says how to encode it in JSON, such as base64.
"""

import base64
import math
import struct
from collections.abc import Callable
from typing import Any, NoReturn

from holdfast.formats.kubernetes.wire import damaged

SELF_DESCRIBED = b"\xd9\xd9\xf7"
MAX_DEPTH = 200
_BYTES, _TEXT, _ARRAY, _MAP, _TAG = 2, 3, 4, 5, 6
_SIMPLE = {20: False, 21: True, 22: None}
_FLOATS = {25: struct.Struct(">e"), 26: struct.Struct(">f"), 27: struct.Struct(">d")}
_BREAK = object()
_ENCODINGS: dict[int, Callable[[bytes], bytes]] = {
    21: lambda data: base64.urlsafe_b64encode(data).rstrip(b"="),
    22: base64.b64encode,
    23: base64.b16encode,
}


def read_cbor(data: bytes) -> Any:
    """Decode the value after the `SELF_DESCRIBED` prefix. Raises DamagedError `object_damaged`."""
    reader = _Reader(data, len(SELF_DESCRIBED))
    value = reader.value()
    if value is _BREAK or reader.offset != len(data):
        _invalid("unexpected data after the value")
    return value


def _invalid(reason: str) -> NoReturn:
    raise damaged(f"the value is not valid CBOR: {reason}")


class _Reader:
    def __init__(self, data: bytes, offset: int) -> None:
        self._data = data
        self.offset = offset

    def value(self, depth: int = 0) -> Any:
        if depth > MAX_DEPTH:
            _invalid(f"it is nested more than {MAX_DEPTH} levels deep")
        first = self._take(1)[0]
        major, info = first >> 5, first & 31
        if major == 7:
            return self._simple(info)
        size = None if info == 31 and major in (_BYTES, _TEXT, _ARRAY, _MAP) else self._number(info)
        if major in (_BYTES, _TEXT):
            return self._text(self._string(major, size))
        if major == _ARRAY:
            return self._array(size, depth + 1)
        if major == _MAP:
            return self._map(size, depth + 1)
        if size is None:
            _invalid("a number has no length")
        if major == _TAG:
            return self._tagged(size)
        return -1 - size if major else size

    def _take(self, size: int) -> bytes:
        start, self.offset = self.offset, self.offset + size
        if self.offset > len(self._data):
            _invalid("it is truncated")
        return self._data[start : self.offset]

    def _number(self, info: int) -> int:
        if info < 24:
            return info
        if info > 27:
            _invalid(f"{info} is not a valid length encoding")
        return int.from_bytes(self._take(1 << info - 24))

    def _simple(self, info: int) -> Any:
        if info == 31:
            return _BREAK
        if float_format := _FLOATS.get(info):
            number = float_format.unpack(self._take(float_format.size))[0]
            if not math.isfinite(number):
                _invalid("a number is not finite")
            return number
        if info not in _SIMPLE:
            _invalid(f"{info} is not a simple value")
        return _SIMPLE[info]

    def _string(self, major: int, size: int | None) -> bytes:
        if size is not None:
            return self._take(size)
        chunks = []
        while (first := self._take(1)[0]) != 0xFF:
            if first >> 5 != major:
                _invalid("a string contains a non-string chunk")
            chunks.append(self._take(self._number(first & 31)))
        return b"".join(chunks)

    def _text(self, data: bytes) -> str:
        try:
            return data.decode()
        except UnicodeDecodeError:
            _invalid("a string is not valid UTF-8")

    def _array(self, size: int | None, depth: int) -> list[Any]:
        items: list[Any] = []
        while size is None or len(items) < size:
            value = self.value(depth)
            if value is _BREAK:
                if size is None:
                    return items
                _invalid("an array ends early")
            items.append(value)
        return items

    def _map(self, size: int | None, depth: int) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        while size is None or len(mapping) < size:
            key = self.value(depth)
            if key is _BREAK and size is None:
                return mapping
            value = self.value(depth)
            if not isinstance(key, str) or value is _BREAK or key in mapping:
                _invalid("a map has an invalid or repeated key")
            mapping[key] = value
        return mapping

    def _tagged(self, tag: int) -> str:
        first = self._take(1)[0]
        if tag not in _ENCODINGS or first >> 5 != _BYTES:
            _invalid(f"tag {tag} is not used by Kubernetes")
        size = None if first & 31 == 31 else self._number(first & 31)
        return _ENCODINGS[tag](self._string(_BYTES, size)).decode()
