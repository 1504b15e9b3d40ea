"""Any range of a zstd or gzip snapshot is read from a few frames, and inconsistent seek tables are rejected."""

import gzip
import resource
import struct
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import get_args

import pytest
import zstandard
from hypothesis import given, settings
from hypothesis import strategies as st

from builders.compression import compress_snapshot, gzip_member, gzip_table, gzip_table_of
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.seekable import FrameSource, ReadRange, SeekTable
from holdfast.models.backup import Compression

RAW = b"".join(b"record %d\n" % number for number in range(20_000))
COMPRESSIONS: tuple[Compression, ...] = get_args(Compression)
# The largest number of members whose table fits into a gzip header.
MAX_MEMBERS = 8_190
both_formats = pytest.mark.parametrize("compression", COMPRESSIONS)


def reader(data: bytes) -> ReadRange:
    return lambda start, end: data[start:end]


def refusal(data: bytes, compression: Compression = "zstd") -> str:
    with pytest.raises(DamagedError) as caught:
        SeekTable.from_tail(reader(data), len(data), compression)
    return caught.value.code


def tail_only(table: SeekTable, tail: bytes) -> tuple[ReadRange, int]:
    """Return a reader and the size of an object that has only its tail. Reading a frame fails the test."""
    before = table.compressed_size

    def read_range(start: int, end: int) -> bytes:
        assert start >= before
        return tail[start - before : end - before]

    return read_range, before + len(tail)


@both_formats
@given(frames=st.lists(st.tuples(st.integers(1, 1 << 20), st.integers(1, 4 << 20)), min_size=1, max_size=50))
def test_table_round_trips(compression: Compression, frames: list[tuple[int, int]]) -> None:
    table = SeekTable(list(frames), compression)
    assert SeekTable.from_tail(*tail_only(table, table.to_bytes()), compression) == table


@given(frames=st.lists(st.tuples(st.integers(1, 1 << 20), st.integers(1, 4 << 20)), min_size=1, max_size=50))
def test_gzip_table_has_the_documented_layout(frames: list[tuple[int, int]]) -> None:
    assert SeekTable(list(frames), "gzip").to_bytes() == gzip_table_of(frames)


def test_gzip_table_is_limited_by_its_header_size() -> None:
    """The limit is a database of 31.99 GiB. A larger one needs zstd on the node."""
    largest = SeekTable([(5, 4 << 20)] * MAX_MEMBERS, "gzip")
    assert SeekTable.from_tail(*tail_only(largest, largest.to_bytes()), "gzip") == largest
    assert gzip.decompress(largest.to_bytes()) == b""
    beyond = gzip_table_of([(5, 4 << 20)] * (MAX_MEMBERS - 1))[:-19] + struct.pack(
        "<IBI", MAX_MEMBERS + 1, 0, 0x8F92EAB1
    )
    with pytest.raises(DamagedError, match=rf"{MAX_MEMBERS + 1} frames.*at most {MAX_MEMBERS}"):
        SeekTable.from_tail(*tail_only(largest, beyond + largest.to_bytes()[-10:]), "gzip")


def test_table_with_checksums_is_accepted() -> None:
    entries = struct.pack("<III", 10, 100, 0xABCD) + struct.pack("<III", 12, 90, 0xEF01)
    footer = struct.pack("<IBI", 2, 0x80, 0x8F92EAB1)
    data = bytes(22) + struct.pack("<II", 0x184D2A5E, len(entries) + len(footer)) + entries + footer
    assert SeekTable.from_tail(reader(data), len(data)).frames == [(10, 100), (12, 90)]


@both_formats
@settings(max_examples=50)
@given(frame_size=st.integers(1, 60_000), offset=st.integers(0, len(RAW) - 33), length=st.integers(1, 90_000))
def test_any_range_is_read_from_its_frames(compression: Compression, frame_size: int, offset: int, length: int) -> None:
    data, _ = compress_snapshot(RAW, max(frame_size, 2_000), compression)
    source = FrameSource(SeekTable.from_tail(reader(data), len(data), compression), reader(data), cached_frames=2)
    length = min(length, source.size - offset)
    assert source.size == len(RAW) - 32
    assert source.read(offset, length) == RAW[offset : offset + length]


def test_only_needed_frames_are_fetched_and_they_are_cached() -> None:
    data, table = compress_snapshot(RAW, 10_000)
    fetched: list[tuple[int, int]] = []

    def read_range(start: int, end: int) -> bytes:
        fetched.append((start, end))
        return data[start:end]

    source = FrameSource(table, read_range, cached_frames=2)
    for offset in (0, 100, 10_000, 0, 10_500):
        source.read(offset, 50)
    assert len(fetched) == 2
    source.read(50_000, 10)
    source.read(0, 10)
    assert len(fetched) == 4


def test_read_past_the_end_of_the_database_is_refused() -> None:
    data, table = compress_snapshot(RAW, 10_000)
    source = FrameSource(table, reader(data))
    for offset, length in [(source.size, 1), (source.size - 5, 6), (-1, 2), (0, -1)]:
        with pytest.raises(DamagedError, match="snapshot_truncated"):
            source.read(offset, length)


@both_formats
def test_truncated_object_or_missing_table_is_refused(compression: Compression) -> None:
    data, table = compress_snapshot(RAW, 50_000, compression)
    for cut in (b"", data[:-1], data[1:], data[: -len(table.to_bytes())], data + b"\0"):
        assert refusal(cut, compression) == "snapshot_seek_table_invalid"


@pytest.mark.parametrize(("written", "read"), [("zstd", "gzip"), ("gzip", "zstd")])
def test_a_table_of_the_other_compression_is_refused(written: Compression, read: Compression) -> None:
    data, _ = compress_snapshot(RAW, 50_000, written)
    assert refusal(data, read) == "snapshot_seek_table_invalid"


@pytest.mark.parametrize("position", [0, 3, 4, 9, 10, 11, 12, 13, 14, 15, -19, -11, -10, -9, -4, -1])
def test_every_byte_of_the_gzip_table_wrapper_is_checked(position: int) -> None:
    tail = bytearray(gzip_table_of([(100, 10)]))
    tail[position] ^= 1
    assert refusal(bytes(100) + bytes(tail), "gzip") == "snapshot_seek_table_invalid"


@pytest.mark.parametrize(
    ("frames", "descriptor"),
    [
        ([], 0),
        ([(100, 10)], 0x40),
        ([(101, 10)], 0),
        ([(99, 10)], 0),
        ([(0, 10), (100, 10)], 0),
        ([(100, 65 << 20)], 0),
        ([(100, 0)], 0),
        ([(0xFFFFFFFF, 10)] * 3, 0),
    ],
)
def test_inconsistent_table_is_refused(frames: list[tuple[int, int]], descriptor: int) -> None:
    tail = bytearray(SeekTable(frames).to_bytes())
    tail[-5] = descriptor
    assert refusal(bytes(100) + bytes(tail)) == "snapshot_seek_table_invalid"
    assert refusal(bytes(100) + gzip_table_of(frames, descriptor), "gzip") == "snapshot_seek_table_invalid"


def test_table_with_too_many_frames_is_refused_before_it_is_fetched() -> None:
    footer = struct.pack("<IBI", 0xFFFFFFFF, 0, 0x8F92EAB1)
    with pytest.raises(DamagedError, match="4294967295 frames"):
        SeekTable.from_tail(lambda start, end: footer[: end - start], 1 << 40)
    footer += gzip_table(b"")[-10:]
    with pytest.raises(DamagedError, match=r"4294967295 frames.*at most 8190"):
        SeekTable.from_tail(lambda start, end: footer[: end - start], 1 << 40, "gzip")


@both_formats
@pytest.mark.parametrize("raw_size", [1, 9_999, 10_001])
def test_frame_whose_size_differs_from_the_table_is_refused(raw_size: int, compression: Compression) -> None:
    data, table = compress_snapshot(RAW, 10_000, compression)
    compressed = table.frames[0][0]
    table.frames[0] = (compressed, raw_size)
    source = FrameSource(table, reader(data))
    with pytest.raises(DamagedError, match="snapshot_compression_invalid"):
        source.read(0, source.size)


@both_formats
@pytest.mark.parametrize("kept", [0, 5, 20])
def test_short_read_of_a_frame_is_refused(kept: int, compression: Compression) -> None:
    data, table = compress_snapshot(RAW, 10_000, compression)
    with pytest.raises(DamagedError, match="snapshot_compression_invalid"):
        FrameSource(table, lambda start, _: data[start : start + kept]).read(0, 10)


def test_frame_without_a_declared_size_is_checked_against_the_table() -> None:
    frame = zstandard.ZstdCompressor(write_content_size=False).compress(RAW[:5_000])
    source = FrameSource(SeekTable([(len(frame), 5_000)]), reader(frame))
    assert source.read(0, 4_968) == RAW[:4_968]
    for wrong in (4_999, 5_001):
        with pytest.raises(DamagedError, match="snapshot_compression_invalid"):
            FrameSource(SeekTable([(len(frame), wrong)]), reader(frame)).read(0, 10)


def test_the_whole_object_is_an_ordinary_zstd_file() -> None:
    data, _ = compress_snapshot(RAW, 10_000)
    plain = zstandard.ZstdDecompressor().stream_reader(data, read_across_frames=True).read()
    assert plain == RAW


def read_member(member: bytes, raw_size: int) -> bytes:
    return FrameSource(SeekTable([(len(member), raw_size)], "gzip"), reader(member)).read(0, raw_size - 32)


def test_gzip_member_must_match_its_size_and_checksum() -> None:
    member = gzip_member(RAW[:5_000])
    assert read_member(member, 5_000) == RAW[:4_968]
    flipped = bytearray(member)
    flipped[-5] ^= 1  # the CRC
    corrupted = (
        bytes(flipped),
        member[:-1],
        member[:-8],
        member + b"\0",
        gzip_member(RAW[:2_000]) + gzip_member(RAW[2_000:5_000]),
        member + gzip_member(b""),
    )
    for wrong in corrupted:
        with pytest.raises(DamagedError, match="snapshot_compression_invalid"):
            read_member(wrong, 5_000)


def test_decompression_bomb_is_stopped_at_the_size_in_the_table() -> None:
    bomb = gzip_member(bytes(64 << 20))
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    with pytest.raises(DamagedError, match="decompressed to more"):
        read_member(bomb, 100_000)
    assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before < 16 << 10


def test_the_whole_object_is_an_ordinary_gzip_file(tmp_path: Path) -> None:
    """Use the real gzip, because it differs from Python's reader in which trailing data it accepts."""
    path = tmp_path / "snapshot.db.gz"
    path.write_bytes(compress_snapshot(RAW, 10_000, "gzip")[0])
    result = subprocess.run(["gzip", "-dc", str(path)], capture_output=True, check=False)
    assert (result.returncode, result.stderr, result.stdout) == (0, b"", RAW)


@settings(max_examples=200)
@given(data=st.data())
def test_corrupted_gzip_object_returns_correct_bytes_or_is_refused(data: st.DataObject) -> None:
    """The table and the members are trusted only if they agree."""
    intact, _ = compress_snapshot(RAW[:60_000], 10_000, "gzip")
    corrupted = bytearray(intact)
    for _ in range(data.draw(st.integers(1, 3))):
        corrupted[data.draw(st.integers(0, len(intact) - 1))] = data.draw(st.integers(0, 255))
    with suppress(DamagedError):
        source = FrameSource(
            SeekTable.from_tail(reader(bytes(corrupted)), len(corrupted), "gzip"), reader(bytes(corrupted))
        )
        assert source.read(0, source.size) == RAW[: 60_000 - 32]
