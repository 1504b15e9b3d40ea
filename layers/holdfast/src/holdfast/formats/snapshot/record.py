"""Parse etcd's records. Each key is a revision, and each value is a protobuf message.

Key: main revision (8 bytes, big endian), "_", sub revision (8 bytes), and "t" for a tombstone.
Value: `mvccpb.KeyValue`, with the fields key (1), create_revision (2), mod_revision (3), version (4), value (5) and
lease (6).
(Source: etcd `mvcc/revision.go`, `api/mvccpb/kv.proto`; the same from 3.0 to 3.7.)
"""

import re

from holdfast.errors import DamagedError

TOMBSTONE_KEY_BYTES = 18
_REVISION_KEY = re.compile(rb"[\x00-\x7f].{7}_[\x00-\x7f].{7}t?", re.DOTALL)
_VARINT = rb"[\x80-\xff]{0,9}[\x00-\x7f]"
# The fields that etcd writes between key and value: in order, with zero values omitted.
_MIDDLE = re.compile(
    rb"(?:\x10"
    + _VARINT
    + rb")?(?:\x18("
    + _VARINT
    + rb"))?(?:\x20"
    + _VARINT
    + rb")?(?:\x2a([\x80-\xff]{0,4}[\x00-\x7f]))?"
)
_LEASE = re.compile(rb"\x30" + _VARINT)
_WIRE_VARINT, _WIRE_FIXED64, _WIRE_BYTES, _WIRE_FIXED32 = 0, 1, 2, 5
_KEY_TAG, _KEY, _MOD_REVISION, _VALUE = 0x0A, 1, 3, 5
_WIRES = {_KEY: _WIRE_BYTES, 2: _WIRE_VARINT, _MOD_REVISION: _WIRE_VARINT, 4: _WIRE_VARINT, _VALUE: _WIRE_BYTES, 6: 0}

is_revision_key = _REVISION_KEY.fullmatch

# The key, the mod revision (0 if absent), and the positions in the page where the value begins and ends.
type KeyValue = tuple[bytes, int, int, int]


def invalid_record(reason: str) -> DamagedError:
    return DamagedError(
        "snapshot_record_invalid",
        reason,
        hint="The database is damaged, even if its hash matches. Use another backup, and check the member that it "
        "came from.",
    )


def main_revision(key: bytes) -> int:
    """Return the main revision of a record key or compaction mark. Raises DamagedError if it is malformed."""
    if not is_revision_key(key):
        raise invalid_record(f"{key[:24].hex()} is not a valid revision")
    return int.from_bytes(key[:8], "big")


def read_key_value(data: bytes, start: int, end: int) -> KeyValue:
    """Parse the message between `start` and `end`, with a fast path for the encoding that etcd writes."""
    if end - start > 2 and data[start] == _KEY_TAG:
        size, offset = data[start + 1], start + 2
        if size > 0x7F:
            size, offset = size & 0x7F | data[offset] << 7, offset + 1
        key_end = offset + size
        if size < 0x4000 and key_end <= end and (middle := _MIDDLE.match(data, key_end, end)):
            mod, length = middle.groups()
            value_start = middle.end()
            value_end = value_start + (_varint(length) if length else 0)
            if value_end == end or (value_end < end and _LEASE.fullmatch(data, value_end, end)):
                return data[offset:key_end], _varint(mod) if mod else 0, value_start, value_end
    return parse_key_value(data, start, end)


def parse_key_value(data: bytes, start: int, end: int) -> KeyValue:
    """Parse any valid encoding. Fields may come in any order, unknown ones are skipped, and the last duplicate wins."""
    key, mod, value_start, value_end = b"", 0, end, end
    offset = start
    while offset < end:
        tag, offset = _take_varint(data, offset, end)
        field, wire = tag >> 3, tag & 7
        if not 0 < field < 1 << 29 or wire != _WIRES.get(field, wire):
            raise invalid_record(f"a stored value has a field {field} of wire type {wire}")
        if wire == _WIRE_VARINT:
            number, offset = _take_varint(data, offset, end)
            mod = number if field == _MOD_REVISION else mod
            continue
        if wire == _WIRE_BYTES:
            length, offset = _take_varint(data, offset, end)
        elif wire in {_WIRE_FIXED64, _WIRE_FIXED32}:
            length = 8 if wire == _WIRE_FIXED64 else 4
        else:
            raise invalid_record(f"a stored value has a field of wire type {wire}")
        if length > end - offset:
            raise invalid_record(f"field {field} extends past the end of a stored value")
        if field == _KEY:
            key = data[offset : offset + length]
        elif field == _VALUE:
            value_start, value_end = offset, offset + length
        offset += length
    return key, mod, value_start, value_end


def _varint(data: bytes) -> int:
    """Decode a complete varint. Varints of up to four bytes (revisions below 268 million) need no loop."""
    raw = int.from_bytes(data, "little")
    if len(data) <= 4:
        return raw & 0x7F | (raw & 0x7F00) >> 1 | (raw & 0x7F0000) >> 2 | (raw & 0x7F000000) >> 3
    return sum((byte & 0x7F) << 7 * position for position, byte in enumerate(data))


def _take_varint(data: bytes, offset: int, end: int) -> tuple[int, int]:
    number = 0
    for shift in range(0, 70, 7):
        if offset >= end:
            break
        byte = data[offset]
        offset += 1
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number, offset
    raise invalid_record("unterminated varint in a stored value")
