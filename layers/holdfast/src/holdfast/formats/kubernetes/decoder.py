"""Decode protobuf messages into the JSON that kubectl shows.

Unknown fields are kept under their field numbers and listed in `Decoder.unknown`.
"""

import base64
import json
from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from holdfast.formats.kubernetes.messages import Field, Message, Messages
from holdfast.formats.kubernetes.wire import damaged, fields, read_varint

MAX_DEPTH = 100
MAX_JSON_DEPTH = 200  # consumers may recurse at each level, and Python's recursion limit is about 1000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

# The fields to decode, by the name of their message. Any other message is decoded in full.
type Wanted = Mapping[str, Collection[str]]
# Decoded messages, by their name and bytes. The objects that share them must be of one kind, and must not be changed.
type SharedParts = dict[tuple[str, bytes], dict[str, Any]]
_MAX_SHARED_PARTS, _MAX_SHARED_BYTES = 2000, 2000


class Decoder:
    """Decodes the messages of one API version. `unknown` collects the paths of fields that are not in any table."""

    def __init__(self, messages: Messages, wanted: Wanted | None = None, shared: SharedParts | None = None) -> None:
        self._messages, self._wanted, self._shared = messages, wanted or {}, shared
        self.unknown: list[str] = []

    def decode_object(self, kind: str, data: bytes) -> dict[str, Any]:
        """Decode a stored object, without apiVersion and kind.

        If the kind is unknown, only `metadata` is decoded by name; all other fields are keyed by their numbers.
        """
        return self.decode(kind if self._messages.get(kind) else "Object", data)

    def decode(
        self, name: str, data: bytes, *, only: Collection[int] = (), path: str = "", depth: int = 0
    ) -> dict[str, Any]:
        """Decode the message `name`, limited to the fields in `only` if given."""
        if depth > MAX_DEPTH:
            raise damaged(f"messages are nested more than {MAX_DEPTH} levels deep")
        message, wanted = self._messages.get(name) or {}, self._wanted.get(name)
        decoded: dict[str, Any] = {}
        for number, value in fields(data):
            if only and number not in only:
                continue
            field = message.get(number)
            if wanted and (field is None or field.name not in wanted):
                continue
            if field is None:
                self._keep_unknown(decoded, number, value, path)
            elif not field.name:
                decoded |= self._part(field.type, _bytes(value, field), path, depth)
            elif field.is_wrapped:
                self._set_wrapped(decoded, field, _bytes(value, field), f"{path}.{field.name}".lstrip("."), depth + 1)
            else:
                self._set(decoded, field, value, f"{path}.{field.name}".lstrip("."), depth + 1)
        return decoded if only or wanted else _with_null_defaults(decoded, message)

    def _set(self, decoded: dict[str, Any], field: Field, value: int | bytes, path: str, depth: int) -> None:
        if field.collection == "{}":
            key, content = self._entry(field, _bytes(value, field), path, depth)
            decoded.setdefault(field.name, {})[key] = content
        elif field.collection:
            array = decoded.setdefault(field.name, [])
            if field.type in ("int", "bool") and isinstance(value, bytes):
                array += _packed(field, value)
            else:
                array.append(self._value(field, value, f"{path}[{len(array)}]", depth))
        else:
            content = self._value(field, value, path, depth)
            if field.keeps_empty or content not in (None, "", 0):
                decoded[field.name] = content

    def _set_wrapped(self, decoded: dict[str, Any], field: Field, data: bytes, path: str, depth: int) -> None:
        decoded.setdefault(field.name, {} if field.collection == "{}" else [])
        for number, item in fields(data):
            if number != 1:
                raise damaged(f"{path} has more than its items")
            self._set(decoded, field, item, path, depth)

    def _entry(self, field: Field, data: bytes, path: str, depth: int) -> tuple[str, Any]:
        """Decode a map entry: field 1 is the key and field 2 is the value."""
        parts = dict(fields(data))
        if parts.keys() - {1, 2}:
            raise damaged(f"{path}: an entry has more than a key and a value")
        key = _text(_bytes(parts.get(1, b""), field), path)
        return key, self._value(field, parts.get(2, b""), f"{path}.{key}", depth)

    def _value(self, field: Field, value: int | bytes, path: str, depth: int) -> Any:
        if field.type in ("int", "bool"):
            if isinstance(value, bytes):
                raise damaged(f"{path} is not a number")
            return _number(field, value)
        data = _bytes(value, field)
        match field.type:
            case "string":
                return _text(data, path)
            case "bytes":
                return base64.b64encode(data).decode()
            case "time" | "microtime":
                return _time(data, path, micro=field.type == "microtime")
            case "quantity":
                return _text(_unwrap(data, path), path)
            case "json":
                return read_json(_unwrap(data, path) or b"null", path)
            case "strings":
                return [_text(_bytes(each, field), path) for _, each in fields(data)]
            case "intstr":
                return _int_or_string(data, path)
        return self._part(field.type, data, path, depth)

    def _part(self, name: str, data: bytes, path: str, depth: int) -> dict[str, Any]:
        if self._shared is None or len(data) > _MAX_SHARED_BYTES:
            return self.decode(name, data, path=path, depth=depth)
        if (part := self._shared.get((name, data))) is None:
            if len(self._shared) > _MAX_SHARED_PARTS:
                self._shared.clear()
            part = self._shared[name, data] = self.decode(name, data, path=path, depth=depth)
        return part

    def _keep_unknown(self, decoded: dict[str, Any], number: int, value: int | bytes, path: str) -> None:
        """Record an unknown field under its number. If it is repeated, its values become an array."""
        name = str(number)
        self.unknown.append(f"{path}.{name}".lstrip("."))
        content = value if isinstance(value, int) else base64.b64encode(value).decode()
        if name not in decoded:
            decoded[name] = content
        elif isinstance(decoded[name], list):
            decoded[name].append(content)
        else:
            decoded[name] = [decoded[name], content]


def read_json(data: bytes, path: str) -> Any:
    try:
        document = json.loads(data)
    except (ValueError, RecursionError) as error:
        raise damaged(f"{path or 'the value'} is not valid JSON") from error
    if data.count(b"{") + data.count(b"[") > MAX_JSON_DEPTH and _exceeds_depth(document, MAX_JSON_DEPTH):
        raise damaged(f"{path or 'the value'} is nested more than {MAX_JSON_DEPTH} levels deep")
    return document


def _exceeds_depth(value: Any, max_depth: int) -> bool:
    level = [value]
    for _ in range(max_depth):
        inner = (each.values() if isinstance(each, dict) else each for each in level)
        level = [each for values in inner for each in values if isinstance(each, dict | list)]
        if not level:
            return False
    return True


def _with_null_defaults(decoded: dict[str, Any], message: Message) -> dict[str, Any]:
    absent = (field for field in message.values() if field.null_when_absent)
    for field in absent:
        decoded.setdefault(field.name, None)
    return decoded


def _bytes(value: int | bytes, field: Field) -> bytes:
    if isinstance(value, int):
        raise damaged(f"{field.name or field.type} is a number, but should be a string or message")
    return value


def _text(data: bytes, path: str) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        raise damaged(f"{path} is not valid UTF-8") from error


def _number(field: Field, value: int) -> int | bool:
    return value != 0 if field.type == "bool" else _signed(value)


def _signed(value: int) -> int:
    return value - (1 << 64) if value >> 63 else value


def _packed(field: Field, data: bytes) -> list[int | bool]:
    numbers, offset = [], 0
    while offset < len(data):
        value, offset = read_varint(data, offset)
        numbers.append(_number(field, value))
    return numbers


def _unwrap(data: bytes, path: str) -> bytes:
    """Unwrap a single-field message."""
    content = dict(fields(data)).get(1, b"")
    if isinstance(content, int):
        raise damaged(f"{path} is a number, but should be a string or message")
    return content


def _time(data: bytes, path: str, *, micro: bool) -> str | None:
    if not data:
        return None
    parts = dict(fields(data))
    seconds, nanos = parts.get(1, 0), parts.get(2, 0)
    if isinstance(seconds, bytes) or isinstance(nanos, bytes):
        raise damaged(f"{path} is not a time")
    try:
        moment = _EPOCH + timedelta(seconds=_signed(seconds), microseconds=nanos // 1000)
    except OverflowError as error:
        raise damaged(f"{path} is not a time") from error
    return moment.isoformat(timespec="microseconds" if micro else "seconds").replace("+00:00", "Z")


def _int_or_string(data: bytes, path: str) -> int | str:
    parts = dict(fields(data))
    if parts.get(1, 0):
        text = parts.get(3, b"")
        if isinstance(text, bytes):
            return _text(text, path)
    else:
        number = parts.get(2, 0)
        if isinstance(number, int):
            return _signed(number)
    raise damaged(f"{path} is neither a number nor a string")
