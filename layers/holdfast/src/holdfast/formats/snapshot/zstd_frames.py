"""A snapshot as zstd frames. The seek table is in a skippable frame, which `zstd -d` ignores.

(Source: zstd contrib/seekable_format. Skippable magic 0x184D2A5E, then the payload length, u32, little endian.)
"""

import struct

import zstandard

from holdfast.formats.snapshot.compression import SeekableFormat, invalid_compression

_MAX_WINDOW_BYTES = 1 << 27  # the default limit of `zstd -d`
_MAGIC, _SKIPPABLE_MAGICS, _TABLE_MAGIC = 0xFD2FB528, range(0x184D2A50, 0x184D2A60), 0x184D2A5E


def recognizes(start: bytes) -> bool:
    """Return whether the first four bytes start a regular or skippable frame."""
    magic = int.from_bytes(start[:4], "little")
    return len(start) >= 4 and (magic == _MAGIC or magic in _SKIPPABLE_MAGICS)


def decompress_frame(data: bytes, raw_size: int) -> bytes:
    """Decompress one frame to exactly `raw_size` bytes, checking its declared size before allocating."""
    try:
        declared = zstandard.frame_content_size(data)
        if declared not in {raw_size, -1}:
            raise invalid_compression(f"a frame declares {declared} bytes, but the seek table says {raw_size}")
        frame = zstandard.ZstdDecompressor().decompress(data, max_output_size=raw_size, allow_extra_data=False)
    except zstandard.ZstdError as error:
        raise invalid_compression(f"cannot decompress a frame ({error})") from error
    if len(frame) != raw_size:
        raise invalid_compression(f"a frame decompressed to {len(frame)} bytes, but the seek table says {raw_size}")
    return frame


ZSTD = SeekableFormat(
    name="zstd",
    recognizes=recognizes,
    head=lambda table_bytes: struct.pack("<II", _TABLE_MAGIC, table_bytes),
    tail=b"",
    max_table_bytes=0xFFFFFFFF,
    decompress_frame=decompress_frame,
    decompressor_factory=lambda: zstandard.ZstdDecompressor(max_window_size=_MAX_WINDOW_BYTES).decompressobj,
    error_type=zstandard.ZstdError,
)
