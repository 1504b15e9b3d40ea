"""Just enough protobuf to read a ConfigMap written by a real API server."""

MAGIC = b"k8s\0"
# Kubernetes' field numbers for runtime.Unknown, ConfigMap and map entries.
_RAW, _DATA, _KEY, _VALUE = 2, 2, 1, 2


def config_map_data(value: bytes) -> dict[str, str]:
    """Return a ConfigMap's data. Raises ValueError for invalid input."""
    if not value.startswith(MAGIC):
        raise ValueError("not a Kubernetes object")
    data = {}
    for raw in _field_values(value.removeprefix(MAGIC), _RAW):
        for entry in _field_values(raw, _DATA):
            key, text = (b"".join(_field_values(entry, number)).decode() for number in (_KEY, _VALUE))
            data[key] = text
    return data


def _field_values(message: bytes, number: int) -> list[bytes]:
    """Return the values of a length-delimited field, in order."""
    values, offset = [], 0
    while offset < len(message):
        tag, offset = _varint(message, offset)
        match tag & 7:
            case 0:
                _, offset = _varint(message, offset)
            case 2:
                length, offset = _varint(message, offset)
                if tag >> 3 == number:
                    values.append(message[offset : offset + length])
                offset += length
            case 1 | 5 as kind:
                offset += 8 if kind == 1 else 4
            case _:
                raise ValueError("invalid protobuf")
    return values


def _varint(message: bytes, offset: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        if offset >= len(message):
            raise ValueError("invalid protobuf: unexpected end of data")
        value |= (message[offset] & 127) << shift
        offset, shift = offset + 1, shift + 7
        if message[offset - 1] < 128:
            return value, offset
