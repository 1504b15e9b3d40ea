"""Store and read the files of a cluster's continuous log."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import accumulate

from holdfast.engine.services import Services
from holdfast.errors import DamagedError
from holdfast.etcd.format import log_file
from holdfast.etcd.format.events import Event
from holdfast.etcd.format.log_file import log_damaged
from holdfast.models.continuous import LogFile, LogHeader
from holdfast.planning.continuous.keys import log_key, log_prefix, parse_log_key
from holdfast.planning.continuous.ranges import covering_files
from holdfast.storage.base import ObjectReader, ObjectWriter

# One request fetches a whole segment of a typical cluster, or the header of a roll-up.
_FIRST_READ_BYTES = 1 << 16


def list_log(reader: ObjectReader, cluster_id: str, timeline: str = "") -> list[LogFile]:
    """List the files of all timelines, or of one, in key order. Makes one LIST call per 1,000 objects."""
    files = (parse_log_key(info.key, info.size) for info in reader.list(log_prefix(cluster_id, timeline)))
    return [file for file in files if file is not None]


def store_segment(writer: ObjectWriter, header: LogHeader, events: Iterable[Event]) -> LogHeader:
    """Store the events that follow `header.after`, and return the completed header. There may be no events."""
    header, body = log_file.encode_log_file(header, events)
    key = log_key(header.cluster_id, header.timeline, "segment", header.after, header.last, header.until)
    writer.put_if_absent(key, body, content_type="application/octet-stream")
    return header


@dataclass(frozen=True)
class OpenLogFile:
    """A file whose header has been read. `start` holds the file's first bytes, including the whole header."""

    file: LogFile
    header: LogHeader
    start: bytes

    @property
    def header_bytes(self) -> bytes:
        return self.start[: log_file.header_end(self.start)]


@dataclass(frozen=True)
class _Piece:
    """The revisions (`after`, `last`] of one frame."""

    opened: OpenLogFile
    number: int
    offset: int
    after: int
    last: int


class Log:
    """One timeline's events. Every read checks the chain, and raises DamagedError `log_damaged` where it is broken."""

    def __init__(self, reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> None:
        self._reader = reader
        self._cluster_id = cluster_id
        self.files = files
        self._opened: dict[str, OpenLogFile] = {}

    def open(self, file: LogFile) -> OpenLogFile:
        if file.key not in self._opened:
            with _naming(file):
                self._opened[file.key] = self._open(file)
        return self._opened[file.key]

    def headers(self, after: int, last: int) -> list[LogHeader]:
        """Return the headers of the files that supply the revisions (`after`, `last`], oldest first."""
        return [self.open(file).header for file, _, _ in self._covering(after, last)]

    def events(self, after: int, last: int, wanted: Callable[[bytes], bool] | None = None) -> Iterator[Event]:
        """Yield the events of the revisions (`after`, `last`], oldest first.

        With `wanted`, yield only those of the keys that it accepts, and skip frames that a roll-up's index rules out.
        """
        link: bytes | None = None
        for file, low, high in self._covering(after, last):
            opened = self.open(file)
            numbers = self._frames_with(opened, wanted)
            for piece in _pieces(opened, low, high):
                if numbers is not None and piece.number not in numbers:
                    link = None
                    continue
                events, first, final = self._read(piece)
                _check_link(link, first, piece.after, file)
                link = final
                yield from events if wanted is None else (event for event in events if wanted(event.key))

    def newest_first(self, after: int, last: int) -> Iterator[Event]:
        """Yield the events of the revisions (`after`, `last`] in reverse, the order that a merge needs."""
        link: bytes | None = None
        for file, low, high in reversed(self._covering(after, last)):
            for piece in reversed(_pieces(self.open(file), low, high)):
                events, first, final = self._read(piece)
                _check_link(link, final, piece.last, file)
                link = first
                yield from reversed(events)

    def covers(self, after: int, last: int) -> bool:
        chosen = covering_files(self.files, after, last)
        return (chosen[-1][2] if chosen else after) >= last

    def _covering(self, after: int, last: int) -> list[tuple[LogFile, int, int]]:
        chosen = covering_files(self.files, after, last)
        reached = chosen[-1][2] if chosen else after
        if reached < last:
            raise log_damaged(f"the log of {self._cluster_id} has no file with revision {reached + 1}")
        return chosen

    def _open(self, file: LogFile) -> OpenLogFile:
        start = self._reader.read(file.key, end=min(file.size, _FIRST_READ_BYTES)) if file.size else b""
        end = log_file.header_end(start)
        if end > file.size:
            raise log_damaged("it is truncated")
        if end > len(start):
            start += self._reader.read(file.key, start=len(start), end=end)
        header = log_file.parse_header(start)
        if file.key != log_key(header.cluster_id, header.timeline, file.kind, header.after, header.last, header.until):
            raise log_damaged("its header belongs to another file")
        if end + sum(frame.size for frame in header.frames) + (header.index.size if header.index else 0) != file.size:
            raise log_damaged("its size differs from what its header says")
        return OpenLogFile(file, header, start)

    def _frames_with(self, opened: OpenLogFile, wanted: Callable[[bytes], bool] | None) -> set[int] | None:
        index = opened.header.index
        if wanted is None or index is None:
            return None
        with _naming(opened.file):
            return log_file.frames_with(self._bytes(opened, opened.file.size - index.size, index.size), index, wanted)

    def _read(self, piece: _Piece) -> tuple[list[Event], bytes, bytes]:
        """Return a piece's events, and the links of `piece.after` and `piece.last`."""
        header = piece.opened.header
        frame = header.frames[piece.number]
        previous = header.frames[piece.number - 1] if piece.number else None
        after, chain = (previous.last, previous.chain) if previous else (header.after, header.chain_before)
        with _naming(piece.opened.file):
            data = self._bytes(piece.opened, piece.offset, frame.size)
            events, links = log_file.decode_frame(data, frame, after, chain)
        if (piece.after, piece.last) != (after, frame.last):
            events = [event for event in events if piece.after < event.revision <= piece.last]
        return events, links[piece.after - after], links[piece.last - after]

    def _bytes(self, opened: OpenLogFile, offset: int, size: int) -> bytes:
        if offset + size <= len(opened.start) or not size:
            return opened.start[offset : offset + size]
        return self._reader.read(opened.file.key, start=offset, end=offset + size)


def open_log(services: Services, cluster_id: str, timeline: str, allow: Collection[str] = ()) -> Log:  # noqa: ARG001
    """Open a timeline in order to recover from it. `allow` holds the codes that the operator gave to `--allow`."""
    return Log(services.reader, cluster_id, list_log(services.reader, cluster_id, timeline))


def _pieces(opened: OpenLogFile, after: int, last: int) -> list[_Piece]:
    frames = opened.header.frames
    offsets = accumulate((frame.size for frame in frames), initial=log_file.header_end(opened.start))
    starts = (opened.header.after, *(frame.last for frame in frames))
    return [
        _Piece(opened, number, offset, max(start, after), min(frame.last, last))
        for number, (frame, offset, start) in enumerate(zip(frames, offsets, starts, strict=False))
        if max(start, after) < min(frame.last, last)
    ]


def _check_link(expected: bytes | None, found: bytes, revision: int, file: LogFile) -> None:
    if expected is not None and found != expected:
        raise log_damaged(f"{file.key} and the file next to it disagree about the history up to revision {revision}")


@contextmanager
def _naming(file: LogFile) -> Iterator[None]:
    try:
        yield
    except DamagedError as error:
        raise log_damaged(f"{file.key}: {error.message}") from error
