"""A file of the continuous log: a segment from one capture, or the roll-up of an hour's segments.

    "HFLOG1"   the header's size, u32   the header (`LogHeader`, as JSON)   frames   an index, in roll-ups

A frame is one zstd frame of whole revisions. Each event in it is its revision (u64), a flag for a deletion (u8), a size
(u32) and the record. The index is one zstd frame. Each key in it is its size (u32), a count (u32), the key, and the
numbers of the frames that change it (u32 each). All numbers are big endian.

Each revision extends a chain: SHA-256 over the previous link and the revision's events. The chain does not depend on
how revisions are split into files, so overlapping segments agree, and a roll-up has the same links as its segments.
"""

import hashlib
import struct
from collections.abc import Callable, Iterable, Iterator
from itertools import groupby

import zstandard
from pydantic import ValidationError

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.events import Event, record_key
from holdfast.formats.snapshot.zstd_frames import decompress_frame
from holdfast.models.continuous import LogFrame, LogHeader, LogIndex

_MAGIC = b"HFLOG1"
PREFIX_BYTES = len(_MAGIC) + 4
_EVENT, _INDEX_ENTRY = struct.Struct(">Q?I"), struct.Struct(">II")
_FRAME_BYTES = 2 << 20
_SEGMENT_LEVEL, _ROLLUP_LEVEL = 3, 9


def log_damaged(reason: str, *, key: str = "") -> DamagedError:
    return DamagedError(
        "log_damaged",
        reason,
        hint="Use a point before the damage, or after the next backup. To list the ranges: holdfast timeline CLUSTER",
        key=key,
    )


def first_link(cluster_id: str, timeline: str, revision: int) -> str:
    """Return the link on which a timeline's chain starts."""
    return hashlib.sha256(f"{cluster_id} {timeline} {revision}".encode()).hexdigest()


def encode_log_file(header: LogHeader, events: Iterable[Event], *, rollup: bool = False) -> tuple[LogHeader, bytes]:
    """Return the file, and its header with the frames and the index filled in.

    `events` are those of consecutive revisions from `header.after + 1`; otherwise this raises ValueError.
    """
    compress = zstandard.ZstdCompressor(level=_ROLLUP_LEVEL if rollup else _SEGMENT_LEVEL).compress
    frames: list[LogFrame] = []
    body = bytearray()  # not a list: each result of `compress` occupies as much memory as its input
    keys: dict[bytes, list[int]] = {}
    link, last, raw = bytes.fromhex(header.chain_before), header.after, bytearray()

    def close_frame() -> None:
        body.extend(packed := compress(raw))
        frames.append(LogFrame(last=last, size=len(packed), raw_size=len(raw), chain=link.hex()))
        raw.clear()

    for revision, group in groupby(events, key=lambda event: event.revision):
        if revision != last + 1:
            raise ValueError(f"revision {revision} does not follow {last}")
        last, start = revision, len(raw)
        for event in group:
            raw += _EVENT.pack(revision, event.deleted, len(event.data)) + event.data
            if rollup and (numbers := keys.setdefault(record_key(event.data), []))[-1:] != [len(frames)]:
                numbers.append(len(frames))
        link = hashlib.sha256(link + raw[start:]).digest()
        if len(raw) >= _FRAME_BYTES:
            close_frame()
    if raw:
        close_frame()
    index = None
    if rollup:
        entries = b"".join(_index_entry(key, numbers) for key, numbers in sorted(keys.items()))
        body.extend(packed := compress(entries))
        index = LogIndex(size=len(packed), raw_size=len(entries), sha256=hashlib.sha256(packed).hexdigest())
    header = header.model_copy(update={"frames": tuple(frames), "index": index})
    text = header.model_dump_json().encode()
    return header, b"".join((_MAGIC, len(text).to_bytes(4, "big"), text, body))


def header_end(start: bytes) -> int:
    """Return the offset of the first frame, given at least the file's first PREFIX_BYTES."""
    if len(start) < PREFIX_BYTES or not start.startswith(_MAGIC):
        raise log_damaged("it is not a log file")
    return PREFIX_BYTES + int.from_bytes(start[len(_MAGIC) : PREFIX_BYTES], "big")


def parse_header(start: bytes) -> LogHeader:
    try:
        return LogHeader.model_validate_json(start[PREFIX_BYTES : header_end(start)])
    except ValidationError as error:
        raise log_damaged("its header is invalid, or was written by a newer Holdfast") from error


def decode_frame(data: bytes, frame: LogFrame, after: int, chain_before: str) -> tuple[list[Event], list[bytes]]:
    """Return a frame's events, and the links from revision `after` to `frame.last`. Raises `log_damaged`."""
    raw = _decompress(data, frame.raw_size)
    events: list[Event] = []
    links = [bytes.fromhex(chain_before)]
    unpack, sha256, size = _EVENT.unpack_from, hashlib.sha256, len(raw)
    last, sub, start, offset = after, 0, 0, 0
    while offset + _EVENT.size <= size:
        revision, deleted, length = unpack(raw, offset)
        if revision == last + 1:
            if offset:
                links.append(sha256(links[-1] + raw[start:offset]).digest())
            last, sub, start = revision, 0, offset
        elif revision != last or not offset:
            raise log_damaged(f"revision {revision} follows {last}")
        offset += _EVENT.size + length
        events.append(Event(revision, sub, deleted, raw[offset - length : offset]))
        sub += 1
    links.append(sha256(links[-1] + raw[start:]).digest())
    if offset != size or last != frame.last or links[-1].hex() != frame.chain:
        raise log_damaged(f"revisions {after + 1} to {frame.last} do not match their checksum")
    return events, links


def frames_with(data: bytes, index: LogIndex, wanted: Callable[[bytes], bool]) -> set[int]:
    """Return the numbers of the frames that change a wanted key. Raises `log_damaged`."""
    if hashlib.sha256(data).hexdigest() != index.sha256:
        raise log_damaged("its index does not match its checksum")
    try:
        entries = _index_entries(_decompress(data, index.raw_size))
        return {number for key, numbers in entries if wanted(key) for (number,) in struct.iter_unpack(">I", numbers)}
    except struct.error as error:
        raise log_damaged("its index is truncated") from error


def _index_entry(key: bytes, numbers: list[int]) -> bytes:
    return _INDEX_ENTRY.pack(len(key), len(numbers)) + key + struct.pack(f">{len(numbers)}I", *numbers)


def _index_entries(raw: bytes) -> Iterator[tuple[bytes, bytes]]:
    offset = 0
    while offset < len(raw):
        key_size, count = _INDEX_ENTRY.unpack_from(raw, offset)
        key_end = offset + _INDEX_ENTRY.size + key_size
        offset = key_end + 4 * count
        yield raw[key_end - key_size : key_end], raw[key_end:offset]


def _decompress(data: bytes, raw_size: int) -> bytes:
    try:
        return decompress_frame(data, raw_size)
    except DamagedError as error:
        raise log_damaged(error.message) from error
