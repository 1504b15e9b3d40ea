"""Snapshots compressed with zstd or gzip as nodes and functions write them, with the frame table at the end."""

import zlib

import zstandard

from holdfast.formats.snapshot.seekable import SeekTable
from holdfast.models.backup import Compression

# The empty gzip member that carries the table, as specified in formats/snapshot/gzip_members.py.
TABLE_START = bytes.fromhex("1f8b 0804 00000000 00ff")
TABLE_END = bytes.fromhex("0300 00000000 00000000")


def gzip_member(raw: bytes) -> bytes:
    """Return a gzip member as `gzip -c` writes it from a pipe."""
    compressor = zlib.compressobj(1, wbits=31)
    return compressor.compress(raw) + compressor.flush()


def frame(raw: bytes, compression: Compression) -> bytes:
    return zstandard.ZstdCompressor(level=1).compress(raw) if compression == "zstd" else gzip_member(raw)


def gzip_table(body: bytes) -> bytes:
    """Wrap a table in an empty gzip member, following the specification rather than the code under test."""
    subfield = b"HF" + len(body).to_bytes(2, "little") + body
    return TABLE_START + len(subfield).to_bytes(2, "little") + subfield + TABLE_END


def gzip_table_of(frames: list[tuple[int, int]], descriptor: int = 0) -> bytes:
    entries = b"".join(compressed.to_bytes(4, "little") + raw.to_bytes(4, "little") for compressed, raw in frames)
    footer = len(frames).to_bytes(4, "little") + bytes([descriptor]) + 0x8F92EAB1.to_bytes(4, "little")
    return gzip_table(entries + footer)


def compress_snapshot(raw: bytes, frame_size: int, compression: Compression = "zstd") -> tuple[bytes, SeekTable]:
    """Return the compressed object and its frame table."""
    table, body = SeekTable(compression=compression), b""
    for start in range(0, len(raw), frame_size):
        piece = raw[start : start + frame_size]
        compressed = frame(piece, compression)
        table.frames.append((len(compressed), len(piece)))
        body += compressed
    return body + (gzip_table_of(table.frames) if compression == "gzip" else table.to_bytes()), table
