"""Parse the protobuf wire format into numbered fields. Every length is checked before use.

Protobuf groups are not supported, because Kubernetes writes none. (Source: protobuf documentation, "Encoding".)
"""

import struct
from collections.abc import Iterator

from holdfast.errors import DamagedError

VARINT, FIXED64, BYTES, FIXED32 = 0, 1, 2, 5
_FIXED = {FIXED64: struct.Struct("<Q"), FIXED32: struct.Struct("<I")}


def damaged(reason: str) -> DamagedError:
    hint = "Look for the object in another backup of the cluster."
    return DamagedError("object_damaged", reason, hint=hint)


def read_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Return the varint at `offset`, and the offset after it."""
    if offset < len(data) and data[offset] < 0x80:
        return data[offset], offset + 1
    number = 0
    for shift in range(0, 70, 7):
        if offset >= len(data):
            break
        byte = data[offset]
        offset += 1
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number & 0xFFFF_FFFF_FFFF_FFFF, offset
    raise damaged("unterminated varint")


def encode_varint(number: int) -> bytes:
    """Encode an int64 as protobuf does."""
    number &= 0xFFFF_FFFF_FFFF_FFFF
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def fields(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield each field's number and value in wire order: bytes for wire type 2, otherwise an unsigned integer."""
    offset, end = 0, len(data)
    while offset < end:
        tag = data[offset]
        if 8 <= tag < 0x80 and offset + 1 < end and (small := data[offset + 1]) < 0x80:  # most fields are this short
            if tag & 7 == BYTES and (after := offset + 2 + small) <= end:
                yield tag >> 3, data[offset + 2 : after]
                offset = after
                continue
            if tag & 7 == VARINT:
                yield tag >> 3, small
                offset += 2
                continue
        tag, offset = read_varint(data, offset)
        number, wire_type = tag >> 3, tag & 7
        if not 0 < number < 1 << 29:
            raise damaged(f"{number} is not a valid field number")
        if wire_type == VARINT:
            value, offset = read_varint(data, offset)
            yield number, value
        elif wire_type == BYTES:
            length, offset = read_varint(data, offset)
            if length > end - offset:
                raise damaged(f"field {number} has {length} bytes, but only {end - offset} remain")
            yield number, data[offset : offset + length]
            offset += length
        elif wire_type in _FIXED:
            layout = _FIXED[wire_type]
            if layout.size > end - offset:
                raise damaged(f"field {number} is truncated")
            yield number, layout.unpack_from(data, offset)[0]
            offset += layout.size
        else:
            raise damaged(f"field {number} has the unknown wire type {wire_type}")
