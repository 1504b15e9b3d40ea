"""A snapshot as gzip members. The seek table is in the extra field of a final empty member, which `gzip -d` skips.

Nodes without zstd write this format. A member (RFC 1952) starts with 1f 8b 08 and flags; with FEXTRA (04) its header
carries XLEN (u16, little endian) and subfields: two letters, a length (u16), data. Our subfield is `HF`. An empty
member ends in the deflate block 03 00, a CRC of 0 and a size of 0.

There is one member per 4 MiB. The extra field has room for 8,190 members, so databases above 31.99 GiB need zstd.
"""

import struct
import zlib
from functools import partial

from holdfast.formats.snapshot.compression import SeekableFormat, invalid_compression

_START = bytes.fromhex("1f8b 08 04 00000000 00 ff")  # deflate, FEXTRA, no time, unknown system
_SUBFIELD = struct.Struct("<H2sH")
_SUBFIELD_ID = b"HF"
# XLEN includes the subfield's four header bytes. A seek table takes nine bytes plus eight per gzip member, so 8,190
# members fit.
MAX_TABLE_BYTES = 0xFFFF - 4
_GZIP_ONLY = 16 + zlib.MAX_WBITS


def recognizes(start: bytes) -> bool:
    return start.startswith(b"\x1f\x8b")


def decompress_member(data: bytes, raw_size: int) -> bytes:
    """Decompress one member to exactly `raw_size` bytes. zlib verifies its CRC-32 and size."""
    decompressor = zlib.decompressobj(_GZIP_ONLY)
    try:
        # Allow one extra byte: zlib reaches a member's end only if there is room for more output.
        raw = decompressor.decompress(data, raw_size + 1)
    except zlib.error as error:
        raise invalid_compression(f"cannot decompress a gzip member ({error})") from error
    if len(raw) != raw_size:
        actual_size = f"{len(raw)} bytes" if len(raw) < raw_size else f"more than {raw_size} bytes"
        raise invalid_compression(f"a gzip member decompressed to {actual_size}, but the seek table says {raw_size}")
    if not decompressor.eof or decompressor.unused_data:
        raise invalid_compression("a gzip member does not end where the seek table says")
    return raw


def _head(table_bytes: int) -> bytes:
    return _START + _SUBFIELD.pack(table_bytes + 4, _SUBFIELD_ID, table_bytes)


GZIP = SeekableFormat(
    name="gzip",
    recognizes=recognizes,
    head=_head,
    tail=bytes.fromhex("0300 00000000 00000000"),
    max_table_bytes=MAX_TABLE_BYTES,
    decompress_frame=decompress_member,
    decompressor_factory=lambda: partial(zlib.decompressobj, _GZIP_ONLY),
    error_type=zlib.error,
)
