"""Sequential readers for xz and bzip2, which Holdfast never writes but users may supply."""

import bz2
import lzma
from collections.abc import Iterator
from functools import partial

from holdfast.formats.snapshot.compression import StreamFormat
from holdfast.formats.snapshot.gzip_members import GZIP
from holdfast.formats.snapshot.zstd_frames import ZSTD

_BLOCK_BYTES = 1 << 20
_MAX_XZ_BYTES = 256 << 20  # `xz -9` needs 65 MiB to decompress, but a header may request 4 GiB


def _decompress_blocks(decompressor: bz2.BZ2Decompressor | lzma.LZMADecompressor, data: bytes) -> Iterator[bytes]:
    """Decompress one block at a time: 45 bytes of bzip2 can expand to 46 MB."""
    yield decompressor.decompress(data, _BLOCK_BYTES)
    while not (decompressor.eof or decompressor.needs_input):
        yield decompressor.decompress(b"", _BLOCK_BYTES)


class _Bzip2Error(Exception):
    """Invalid bzip2 data. bz2 itself raises OSError, which would look like a disk failure."""


def _decompress_bzip2_blocks(decompressor: bz2.BZ2Decompressor, data: bytes) -> Iterator[bytes]:
    try:
        yield from _decompress_blocks(decompressor, data)
    except OSError as error:
        raise _Bzip2Error(str(error)) from error


XZ = StreamFormat(
    name="xz",
    recognizes=lambda start: start.startswith(b"\xfd7zXZ\0"),
    decompressor_factory=lambda: partial(lzma.LZMADecompressor, lzma.FORMAT_XZ, _MAX_XZ_BYTES),
    error_type=lzma.LZMAError,
    feed=_decompress_blocks,
)
BZIP2 = StreamFormat(
    name="bzip2",
    recognizes=lambda start: start.startswith(b"BZh") and start[4:10] in (b"1AY&SY", b"\x17rE8P\x90"),
    decompressor_factory=lambda: bz2.BZ2Decompressor,
    error_type=_Bzip2Error,
    feed=_decompress_bzip2_blocks,
)
STREAM_FORMATS = (ZSTD, GZIP, XZ, BZIP2)


def detect_compression(start: bytes) -> StreamFormat | None:
    """Detect a file's compression from its first ten bytes."""
    return next((codec for codec in STREAM_FORMATS if codec.recognizes(start)), None)
