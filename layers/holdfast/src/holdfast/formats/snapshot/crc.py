"""Compute the CRC-32C of data that is read back to front.

For two pieces A and B, crc(A + B) = crc(A) * x^(8 * len(B)) + crc(B) over GF(2) modulo the Castagnoli polynomial (the
rule behind zlib's crc32_combine). Pieces can therefore be prepended to a checksum in constant memory.
"""

import google_crc32c

_POLYNOMIAL = 0x82F63B78  # bit-reflected, as CRC-32C is computed
_ONE, _X = 1 << 31, 1 << 30
_BATCH_BYTES = 1 << 20  # a multiplication takes about ten microseconds, so do one per MiB, not per page


def _multiply(a: int, b: int) -> int:
    product, bit = 0, _ONE
    while a:
        if a & bit:
            product ^= b
            a ^= bit
        bit >>= 1
        b = b >> 1 ^ _POLYNOMIAL if b & 1 else b >> 1
    return product


def _squares() -> list[int]:
    powers = [_X]
    for _ in range(66):
        powers.append(_multiply(powers[-1], powers[-1]))
    return powers


_SQUARES = _squares()  # x^(2^n)


def _shift(length: int) -> int:
    """Return x^(8 * length). Appending `length` bytes to the data multiplies its checksum by this factor."""
    power, exponent = _ONE, 3
    while length:
        if length & 1:
            power = _multiply(_SQUARES[exponent], power)
        length >>= 1
        exponent += 1
    return power


class BackwardCrc32c:
    """Accepts pieces in reverse order; `finish` returns their CRC-32C in forward order."""

    def __init__(self) -> None:
        self._crc = 0
        self._weight = _ONE
        self._pending: list[bytes] = []
        self._pending_bytes = 0

    def prepend(self, piece: bytes) -> None:
        self._pending.append(piece)
        self._pending_bytes += len(piece)
        if self._pending_bytes >= _BATCH_BYTES:
            self._flush()

    def finish(self) -> int:
        self._flush()
        return self._crc

    def _flush(self) -> None:
        crc = 0
        for piece in reversed(self._pending):
            crc = google_crc32c.extend(crc, piece)
        self._crc ^= _multiply(self._weight, crc)
        self._weight = _multiply(self._weight, _shift(self._pending_bytes))
        self._pending, self._pending_bytes = [], 0
